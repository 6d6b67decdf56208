"""The client library and the targets that it depends on compile for macOS, as far as Linux can tell."""

import json
import shutil
from pathlib import Path

import pytest
from harness import ROOT, martlet_binary
from seeds import IS_LONG
from support.macos_sdk import MacSDK, run

pytestmark = pytest.mark.exhaustive

BUILD = Path(martlet_binary()).parent
CHECKOUTS = ROOT / ".build/checkouts"
# The headers of the Homebrew packages that the guide names.
HOMEBREW = ["protobuf-c", "nghttp2", "openssl"]


@pytest.fixture(scope="module")
def manifest(tmp_path_factory) -> dict:
    scratch = tmp_path_factory.mktemp("manifest")
    return json.loads(run("swift", "package", "--package-path", ROOT, "--scratch-path", scratch, "dump-package"))


@pytest.fixture(scope="module")
def targets(manifest) -> list[dict]:
    """The portable libraries and their dependencies in this package, each after those that it needs."""
    declared = {target["name"]: target for target in manifest["targets"]}
    found: dict[str, dict] = {}

    def visit(name: str) -> None:
        for dependency in declared[name]["dependencies"]:
            if local := dependency.get("target") or dependency.get("byName"):
                visit(local[0])
        found[name] = declared[name]

    visit("MartletClient")
    visit("MartletEnvironment")
    return list(found.values())


@pytest.fixture(scope="module")
def sdk(manifest, tmp_path_factory) -> MacSDK:
    (version,) = (each["version"] for each in manifest["platforms"] if each["platformName"] == "macos")
    sdk = MacSDK(tmp_path_factory.mktemp("sdk"), version)
    for name in HOMEBREW:
        shutil.copytree(f"/usr/include/{name}", sdk.include / name)
    for header in Path("/usr/include").glob("*-linux-gnu/openssl/*.h"):
        shutil.copy(header, sdk.include / "openssl")
    shutil.copy("/usr/include/yaml.h", sdk.include)
    # SwiftPM generates the module map of this target.
    sdk.add_c_module("CMartletSupport", [str(ROOT / "Sources/Support/C/CSupport/include/CSupport.h")])
    own = {target["name"] for target in manifest["targets"]}
    for module in BUILD.glob("Modules/*.swiftmodule"):
        if module.stem not in own:
            sdk.add_linux_module(module.stem, module)
    c_modules = {include.parent.name for include in CHECKOUTS.glob("*/Sources/*/include")}
    sdk.add_placeholders(sorted(c_modules))
    return sdk


def sources(target: dict, pattern: str) -> list[Path]:
    return sorted((ROOT / target["path"]).rglob(pattern))


def language_flags(target: dict) -> list[str]:
    flags = ["-swift-version", "6", "-package-name", "martlet", "-warnings-as-errors"]
    for setting in target["settings"]:
        if feature := setting["kind"].get("enableUpcomingFeature"):
            flags += ["-enable-upcoming-feature", feature["_0"]]
    return flags


@pytest.mark.parametrize("architecture", ["arm64", "x86_64"])
def test_c_files_compile(sdk, targets, architecture):
    # The substitute SDK lacks Apple's resolv.h.
    files = [file for target in targets for file in sources(target, "*.c") if file.name != "resolver.c"]
    includes = [f"-I{folder}" for target in targets for folder in sources(target, "include")]
    sdk.clang(architecture, "-Werror", "-working-directory", sdk.folder, *includes, "-c", *files)


def test_swift_files_type_check(sdk, targets):
    includes = [f"-I{file.parent}" for target in targets for file in sources(target, "module.modulemap")]
    for target in targets:
        if not (files := sources(target, "*.swift")):
            continue
        flags = [*language_flags(target), *includes]
        inputs: list[object] = []
        for file in files:
            # Generated functions take most of the time, and call no system library.
            inputs += ["-primary-file", file] if IS_LONG or file.parent.name != "Generated" else [file]
        sdk.swift(target["name"], "-typecheck", *flags, *inputs)
        if target is not targets[-1]:
            sdk.emit_module(target["name"], [*flags, *files])


@pytest.mark.parametrize(("code", "error"), [
    ("import Glibc", "no such module"),
    ("let flag = SOCK_CLOEXEC", "cannot find 'SOCK_CLOEXEC'"),
    ("let time = stat().st_mtim", "no member 'st_mtim'"),
    ("let mode: UInt32 = stat().st_mode", "aka 'UInt16'"),
    ("func start() { Task.immediate {} }", "only available in macOS 26"),
])
def test_code_for_linux_is_rejected(sdk, tmp_path, code, error):
    (tmp_path / "Sample.swift").write_text(f"import Darwin\n{code}\n")
    with pytest.raises(AssertionError, match=error):
        sdk.swift("Sample", "-typecheck", tmp_path / "Sample.swift")
