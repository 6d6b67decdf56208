"""The versions of the Swift packages that a release is built with.

The record has no commit IDs, because they can differ between copies of a repository."""

import json
import pathlib

from programs import ROOM, fail, output

RECORD = ROOM / "swift-packages.json"
PINS = "Package.resolved"


def recorded_versions() -> dict[str, str]:
    """By the URL of the repository."""
    return dict(json.loads(RECORD.read_text()))


def record_versions(root: pathlib.Path) -> None:
    if not (root / PINS).is_file():
        fail(f"{root / PINS} is missing; run swift package update")
    versions = {pin["location"]: pin["state"].get("version") or fail(f"{pin['identity']} has no version")
                for pin in json.loads((root / PINS).read_text())["pins"]}
    RECORD.write_text(json.dumps(versions, indent=2, sort_keys=True) + "\n")


def pin_versions(root: pathlib.Path) -> None:
    """Checks out the recorded versions. Fails if they do not satisfy the manifest."""
    pins = [{"identity": identity(url), "location": url,
             "kind": "localSourceControl" if url.startswith("/") else "remoteSourceControl",
             "state": {"revision": tagged_commit(url, version), "version": version}}
            for url, version in recorded_versions().items()]
    (root / PINS).write_text(json.dumps({"pins": pins, "version": 2}, indent=2) + "\n")
    try:
        output("swift", "package", "--package-path", root, "--force-resolved-versions", "resolve")
    except SystemExit as error:
        raise SystemExit(f"{error}After a change of the dependencies, run swift package update "
                         "and Sources/Packaging/pin-packages --record.") from None


def check_versions(parts: list[pathlib.Path]) -> None:
    """Fails unless the parts of a release have one toolchain and the recorded packages."""
    first = built_versions(parts[0])
    for part in parts[1:]:
        other = built_versions(part)
        for name in sorted(first | other):
            if first.get(name) != other.get(name):
                fail(f"{parts[0]} and {part} differ in {name}: "
                     f"{first.get(name, 'absent')} and {other.get(name, 'absent')}")
    for url, version in recorded_versions().items():
        if (built := first.get(identity(url), version)) != version:
            fail(f"{parts[0]} has {identity(url)} {built}, but {RECORD.name} lists {version}")


def built_versions(part: pathlib.Path) -> dict[str, str]:
    """The versions of the toolchain and of the linked Swift packages, by name."""
    return {each["name"].lower(): each["version"] for bill in part.glob("*.cdx.json")
            for each in json.loads(bill.read_text())["components"]
            if each.get("purl", "").startswith(("pkg:swift/", "pkg:generic/swift@"))}


def identity(url: str) -> str:
    return url.rpartition("/")[2].removesuffix(".git").lower()


def tagged_commit(url: str, version: str) -> str:
    # The suffix selects the commit of an annotated tag.
    names = [f"refs/tags/{prefix}{version}{suffix}" for prefix in ("", "v") for suffix in ("^{}", "")]
    lines = output("git", "ls-remote", url, *names).splitlines()
    commits = {name: commit for commit, name in map(str.split, lines)}
    found = [commits[name] for name in names if name in commits]
    if not found:
        fail(f"{url} has no version {version}")
    return found[0]
