"""The files from which vulnerability scanners learn the components of a release."""

import json
import pathlib
import platform

from archives import Entries
from components import APACHE, Component
from oci import JSON

DEBIAN_VERSION = pathlib.Path("/etc/debian_version")


def bill_of_materials(components: list[Component], version: str) -> str:
    """In the CycloneDX format."""
    system = {"bom-ref": "system", "type": "operating-system", "name": platform.freedesktop_os_release()["ID"],
              "version": DEBIAN_VERSION.read_text().strip()}
    from_debian = [each.package_url for each in components if each.source]
    others = [each.package_url for each in components if not each.source]
    return json.dumps({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"component": {"bom-ref": "martlet", "type": "application", "name": "martlet",
                                   "version": version, "licenses": [{"expression": APACHE}]}},
        "components": [system, *map(library, components)],
        "dependencies": [{"ref": "martlet", "dependsOn": ["system", *others]},
                         {"ref": "system", "dependsOn": from_debian}],
    }, indent=2) + "\n"


def library(component: Component) -> JSON:
    url = component.package_url
    entry: JSON = {"bom-ref": url, "type": "library", "name": component.name, "version": component.version,
                   "purl": url, "licenses": [{"expression": component.licence}]}
    if component.source:
        # Debian's advisories name source packages, which Trivy does not take from the URL.
        name, version = component.source.split("=")
        entry["properties"] = [{"name": "aquasecurity:trivy:SrcName", "value": name},
                               {"name": "aquasecurity:trivy:SrcVersion", "value": version}]
    elif url.startswith("pkg:swift/") and "#" not in url:
        # Swift's advisories name repositories.
        entry["group"] = url.removeprefix("pkg:swift/").rpartition("/")[0]
    return entry


def image_inventory(components: list[Component], version: str) -> Entries:
    """Debian's packages are listed as in distroless images, and the rest in a bill of materials."""
    others = [each for each in components if not each.source]
    return {
        "etc/os-release": pathlib.Path("/etc/os-release").read_bytes(),
        "etc/debian_version": DEBIAN_VERSION.read_bytes(),
        **{f"var/lib/dpkg/status.d/{each.name}": package_status(each) for each in components if each.source},
        "usr/local/share/martlet/swift.cdx.json": bill_of_materials(others, version).encode(),
    }


def package_status(component: Component) -> bytes:
    source, source_version = component.source.split("=")
    return (f"Package: {component.name}\nStatus: install ok installed\nVersion: {component.version}\n"
            f"Source: {source} ({source_version})\n").encode()
