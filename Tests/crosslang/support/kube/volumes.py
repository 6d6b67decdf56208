"""Provides the volumes of a pod, with the owners and modes that the kubelet gives them."""

import os
import pathlib

from support.kube.objects import Objects


def share(folder: pathlib.Path, group: int, bits: int) -> None:
    """Applies a pod's fsGroup."""
    for path in (folder, *folder.rglob("*")):
        if not path.is_symlink():
            os.chown(path, -1, group)
            path.chmod(path.stat().st_mode | bits | (0o2110 if path.is_dir() else 0))


def project(folder: pathlib.Path, files: dict[str, bytes], mode: int = 0o644) -> pathlib.Path:
    """Each file is a symbolic link, as in the volume of a Secret."""
    (folder / "..data").mkdir(parents=True)
    for name, content in files.items():
        (folder / "..data" / name).write_bytes(content)
        (folder / name).symlink_to(f"..data/{name}")
        (folder / name).chmod(mode)
    return folder


def mounts(spec: dict, objects: Objects, claims: pathlib.Path,
           scratch: pathlib.Path) -> list[tuple[str, pathlib.Path, bool]]:
    """The place, the source and the read-only flag of each mount in a pod's specification."""
    group = spec["securityContext"]["fsGroup"]
    volumes = {volume["name"]: volume for volume in spec["volumes"]}
    result = []
    for mount in spec["containers"][0]["volumeMounts"]:
        volume, folder = volumes[mount["name"]], scratch / mount["name"]
        match volume:
            case {"persistentVolumeClaim": {"claimName": name}}:
                folder = claims / name
                policy = spec["securityContext"].get("fsGroupChangePolicy", "Always")
                if policy == "Always" or folder.stat().st_gid != group:
                    share(folder, group, 0o660)
            case {"emptyDir": _}:
                folder.mkdir(parents=True)
                share(folder, group, 0o777)
            case {"secret": source}:
                files = objects.secret(source["secretName"])
                if "items" in source:
                    files = {item["path"]: files[item["key"]] for item in source["items"]}
                share(project(folder, files, source.get("defaultMode", 0o644)), group, 0o440)
            case {"hostPath": {"path": path}}:
                folder = pathlib.Path(path)
            case _:
                raise NotImplementedError(volume)
        result.append((mount["mountPath"], folder / mount.get("subPath", ""),
                       mount.get("readOnly", "secret" in volume)))
    return result
