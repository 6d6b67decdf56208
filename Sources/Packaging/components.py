"""The software of others that a release contains, with versions and licences."""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.parse
from typing import NamedTuple

from programs import PROGRAMS, fail, output
from static_programs import object_files, system_libraries

APACHE = "Apache-2.0"
SWIFT = "Apache-2.0 WITH Swift-exception"
# By the name that the linker knows. The package of libstdc++ has the same source as libgcc.
LIBRARIES = {
    "c": "LGPL-2.1-or-later", "crypt": "LGPL-2.1-or-later", "crypto": APACHE, "expat": "MIT",
    "lmdb": "OLDAP-2.8", "nghttp2": "MIT", "protobuf-c": "BSD-2-Clause", "yaml": "MIT", "z": "Zlib",
    "stdc++": "GPL-3.0-or-later WITH GCC-exception-3.1", "zstd": "BSD-3-Clause OR GPL-2.0-only",
}
# Code that Swift packages have copied, by module: name, licence, and the file with its notice.
VENDORED = {
    "CNIOBoringSSL": ("boringssl", APACHE, "../../LICENSE.txt"),
    "CNIOLLHTTP": ("llhttp", "MIT", "LICENSE"),
    "CNIOSHA1": ("kame-sha1", "BSD-3-Clause", "c_nio_sha1.c"),
}


class Component(NamedTuple):
    name: str
    version: str
    # An SPDX expression.
    licence: str
    package_url: str
    notices: list[pathlib.Path]
    # Debian's source package, as NAME=VERSION.
    source: str = ""


def scratch_directory(build: pathlib.Path) -> pathlib.Path:
    return build.resolve().parents[1]


def swift_components(build: pathlib.Path) -> list[Component]:
    """The runtime, and the packages that the programs are linked with."""
    objects = "\n".join(file for name in PROGRAMS for file in object_files(build, name))
    modules = set(re.findall(r"/([^/]+)\.build/", objects))
    state = json.loads((scratch_directory(build) / "workspace-state.json").read_text())
    found = [swift_runtime()]
    for package in state["object"]["dependencies"]:
        folder = scratch_directory(build) / "checkouts" / package["subpath"]
        linked = {module for module in modules if (folder / "Sources" / module).is_dir()}
        if not linked:
            continue
        version = package["state"]["checkoutState"]["version"]
        place = package["packageRef"]["location"].removeprefix("https://").removesuffix(".git")
        url = f"pkg:swift/{place}@{version}"
        notices = sorted([*folder.glob("LICENSE*"), *folder.glob("NOTICE*")])
        found.append(Component(folder.name, version, apache_variant(notices[0]), url, notices))
        for module in linked & VENDORED.keys():
            name, licence, notice = VENDORED[module]
            found.append(Component(name, f"{folder.name}-{version}", licence,
                                   f"{url}#Sources/{module}", [folder / "Sources" / module / notice]))
    return sorted(found)


def apache_variant(licence: pathlib.Path) -> str:
    text = licence.read_text()
    if "Apache License" not in text:
        fail(f"{licence}: unknown licence; add it to components.py")
    return SWIFT if "Runtime Library Exception" in text else APACHE


def swift_runtime() -> Component:
    """It includes Dispatch and FoundationEssentials."""
    toolchain = pathlib.Path(shutil.which("swiftc") or fail("swiftc not found")).resolve().parents[1]
    version = re.findall(r"Swift version ([\d.]+)", output("swiftc", "-print-target-info"))[0]
    return Component("swift", version, SWIFT, f"pkg:generic/swift@{version}",
                     [toolchain / "share/swift/LICENSE.txt"])


def static_libraries() -> list[Component]:
    licences = {}
    for name in ["c", "stdc++", *system_libraries()]:
        archive = pathlib.Path(output("clang", f"-print-file-name=lib{name}.a").strip()).resolve()
        licences[str(archive)] = LIBRARIES.get(name) or fail(f"add lib{name} to components.py")
    owners = [line.split(": ") for line in output("dpkg-query", "--search", *licences).splitlines()]
    components = sorted(debian_component(package, licences[archive]) for package, archive in owners)
    for warning in security_warnings(components):
        print(f"{pathlib.Path(sys.argv[0]).name}: warning: {warning}", file=sys.stderr)
    return components


def security_warnings(components: list[Component]) -> list[str]:
    """By apt's current lists. A user cannot update a library that is linked statically."""
    installed = {component.name: component.version for component in components}
    rows = [[field.strip() for field in line.split("|")] for line in output("apt-cache", "madison", *installed).splitlines()]
    if not rows:
        return ["apt has no package lists, so pending security updates are unknown; run apt-get update"]
    return [f"{name} {installed[name]} has the security update {version}; run apt-get upgrade, and build again"
            for name, version, origin in rows if "-security" in origin and is_newer(version, installed[name])]


def is_newer(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other], check=False).returncode == 0


def image_data() -> list[Component]:
    return [debian_component("ca-certificates", "MPL-2.0"),
            debian_component("tzdata", "LicenseRef-public-domain")]


def image_shell() -> Component:
    return debian_component("dash", "BSD-3-Clause")


def debian_component(package: str, licence: str) -> Component:
    fields = "${Package} ${Version} ${source:Package} ${source:Version}"
    name, version, source, source_version = output("dpkg-query", "-Wf", fields, package).split()
    notice = pathlib.Path("/usr/share/doc", name, "copyright")
    # Debian's notices refer to the texts of common licences, which other systems do not have.
    named = re.findall(r"/usr/share/common-licenses/[\w.-]*\w", notice.read_text("utf-8"))
    texts = sorted(path for path in map(pathlib.Path, set(named)) if path.exists())
    url = f"pkg:deb/debian/{name}@{urllib.parse.quote(version)}?upstream={source}"
    return Component(name, version, licence, url, [notice, *texts], f"{source}={source_version}")


def notices(components: list[Component]) -> dict[str, pathlib.Path]:
    """The files by their path below `share`."""
    return {f"doc/martlet/licences/{component.name}/{file.name}": file
            for component in components for file in component.notices}
