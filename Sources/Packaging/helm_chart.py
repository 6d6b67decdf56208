"""The archive of the Helm chart. It is reproducible, and building it does not need Helm."""

import json
import re

from archives import compressed, tar, tree
from programs import ROOM, ROOT, fail, version

CHART = ROOM / "chart"
LOCAL_REGISTRY = "localhost"


def chart_file_name() -> str:
    return f"martlet-{version()}.tgz"


def chart_archive(registry: str) -> bytes:
    """`registry` becomes the default of the value image.registry."""
    versions = re.findall(r"^(?:version|appVersion): (.*)$", (CHART / "Chart.yaml").read_text(), re.MULTILINE)
    if versions != [version()] * 2:
        fail(f"the versions in Chart.yaml do not match version {version()} in Release.swift")
    if not re.fullmatch(r"[a-z0-9.-]+(:\d+)?(/[a-z0-9._-]+)*", registry):
        fail(f"the registry '{registry}' is not HOST[:PORT][/PATH] in lower case")
    values = (CHART / "values.yaml").read_text().replace(
        f"registry: {LOCAL_REGISTRY}\n", f"registry: {json.dumps(registry)}\n")
    return compressed(tar({**tree(CHART, "martlet"), "martlet/values.yaml": values.encode(),
                           "martlet/LICENSE": ROOT / "LICENSE"}), 9)
