"""The files, settings and tags of the container images."""

import pathlib
import re
from typing import NamedTuple

from archives import Directory, Entries, Link, tree
from components import image_data, image_shell, notices
from oci import JSON
from programs import ETCD_NAMES, ROOM, etcd_version, fail, output, version

PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
MARTLET_USER = 2379
BITNAMI_USER = 1001
BITNAMI_REPOSITORY = "martlet/bitnami-etcd"
# The ID and home directory. The last two are in etcd's base image.
USERS = {"root": (0, "/root"), "martlet": (MARTLET_USER, "/var/lib/martlet"),
         "nonroot": (65532, "/home/nonroot"), "nobody": (65534, "/nonexistent")}


class Image(NamedTuple):
    file_stem: str
    repository: str
    tags: list[str]
    settings: JSON

    @property
    def local_name(self) -> str:
        return f"localhost/{self.repository}:{self.tags[0]}"


def images() -> list[Image]:
    labels = {"title": "Martlet", "version": version(), "description": "etcd v3 server"}
    common = {"ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
              "Labels": {f"org.opencontainers.image.{key}": text for key, text in labels.items()}}
    etcd = etcd_version()
    return [
        # The settings of the Containerfile. Kubernetes' runAsNonRoot accepts only a numeric user.
        Image(f"martlet-{version()}-image", "martlet", [version(), "latest"], {
            **common, "Entrypoint": ["martlet"], "User": str(MARTLET_USER), "WorkingDir": "/",
            "Volumes": {"/var/lib/martlet": {}},
            "Env": [PATH, "MARTLET_IMAGE=martlet", "ETCD_DATA_DIR=/var/lib/martlet/data",
                    "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379",
                    "ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379"]}),
        # The settings of etcd's image. kubeadm requires that the repository's name ends in /etcd.
        Image(f"martlet-{version()}-etcd-image", "martlet/etcd",
              [f"v{etcd}", f"{etcd}-0", f"v{etcd}-martlet.{version()}"], {
            **common, "Cmd": ["/usr/local/bin/etcd"], "User": "0", "WorkingDir": "/var/lib/etcd",
            "Env": [PATH, "MARTLET_IMAGE=etcd"]}),
        # The settings of Bitnami's image. Its user has no entry in /etc/passwd, and so has the group root.
        Image(f"martlet-{version()}-bitnami-image", BITNAMI_REPOSITORY, [version(), "latest"], {
            **common, "Cmd": ["/opt/bitnami/scripts/etcd/run.sh"], "User": str(BITNAMI_USER),
            "WorkingDir": "/opt/bitnami/etcd", "Env": [PATH, "MARTLET_IMAGE=bitnami-etcd"]}),
    ]


def image_files(unpacked_archive: pathlib.Path) -> Entries:
    """The files that all images have."""
    users = [f"{name}:x:{uid}:{uid}::{home}:/sbin/nologin\n" for name, (uid, home) in USERS.items()]
    return {
        **tree(unpacked_archive, "usr/local"),
        **{f"usr/local/bin/{name}": Link(program) for program, name in ETCD_NAMES.items()},
        **{f"usr/local/share/{name}": file.read_bytes() for name, file in notices(image_data()).items()},
        **time_zones(),
        "etc/ssl/certs/ca-certificates.crt": public_authorities(),
        "etc/passwd": "".join(users).encode(),
        "etc/group": "".join(f"{name}:x:{uid}:\n" for name, (uid, _) in USERS.items()).encode(),
        **{home[1:]: Directory(0o700, uid) for name, (uid, home) in USERS.items() if name != "nobody"},
        # Any user can create a data directory, also in a new volume, which inherits the mode.
        **dict.fromkeys(["tmp", "var/tmp", "var/etcd", "var/lib/etcd"], Directory(0o1777)),
        **dict.fromkeys(["dev", "proc", "run", "sys"], Directory()),
    }


def bitnami_files() -> Entries:
    """The paths of Bitnami's image, and a shell for its scripts and for health checks with CMD-SHELL."""
    libraries = re.findall(r"(/\S+) \(0x", output("ldd", "/bin/dash"))
    return {
        **tree(ROOM / "bitnami", "opt/bitnami/scripts/etcd"),
        **{f"opt/bitnami/etcd/bin/{name}": Link(f"/usr/local/bin/{name}") for name in ETCD_NAMES.values()},
        **dict.fromkeys(["opt/bitnami/etcd", "opt/bitnami/etcd/conf"], Directory(0o755, BITNAMI_USER)),
        # Any user can run the member. A new volume inherits the mode.
        **dict.fromkeys(["bitnami/etcd", "bitnami/etcd/data"], Directory(0o1777, BITNAMI_USER)),
        "bin/sh": pathlib.Path("/bin/dash").resolve(),
        **{path[1:]: pathlib.Path(path).resolve() for path in libraries},
        **{f"usr/local/share/{name}": file.read_bytes() for name, file in notices([image_shell()]).items()},
    }


def public_authorities() -> bytes:
    """Not the machine's bundle, which also has the authorities that its administrator has added."""
    files = sorted(pathlib.Path("/usr/share/ca-certificates/mozilla").glob("*.crt"))
    if not files:
        fail("no certificate authorities found; install ca-certificates")
    return b"".join(file.read_bytes().rstrip() + b"\n" for file in files)


def time_zones() -> Entries:
    folder = "usr/share/zoneinfo"
    omitted = tuple(f"{folder}/{name}" for name in ("right/", "posix/", "localtime"))
    return {name: file for name, file in tree(pathlib.Path("/", folder), folder).items()
            if not name.startswith(omitted)}
