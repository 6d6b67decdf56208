"""A substitute for Apple's SDK, with which the Linux toolchain type-checks code for macOS.

The C headers are Apple's, from PyPI's ziglang. The Swift modules of the toolchain and of other packages
are those for Linux with another target name. They keep their `@available` attributes for macOS.
Apple's Foundation, Objective-C, the division of Darwin into modules, and linking are not covered.
"""

import json
import shutil
import subprocess
from collections.abc import Iterable
from importlib import metadata
from pathlib import Path

DARWIN_HEADERS = """
    arpa/inet.h ctype.h dirent.h dlfcn.h errno.h fcntl.h ifaddrs.h limits.h math.h net/if.h netdb.h
    netinet/in.h netinet/tcp.h poll.h pthread.h pwd.h signal.h stdint.h stdio.h stdlib.h string.h
    sys/file.h sys/ioctl.h sys/mman.h sys/resource.h sys/socket.h sys/stat.h sys/time.h sys/uio.h
    sys/un.h time.h unistd.h
"""
# The part of Apple's Swift overlay that the library uses: macros and variadic functions.
DARWIN_OVERLAY = """
@_exported import Darwin
public var errno: Int32 { get { 0 } set {} }
public func open(_ path: UnsafePointer<CChar>, _ flags: Int32) -> Int32 { 0 }
public func open(_ path: UnsafePointer<CChar>, _ flags: Int32, _ mode: mode_t) -> Int32 { 0 }
public func openat(_ directory: Int32, _ path: UnsafePointer<CChar>, _ flags: Int32, _ mode: mode_t) -> Int32 { 0 }
public func fcntl(_ file: Int32, _ command: Int32, _ value: Int32) -> Int32 { 0 }
public let S_IFMT: mode_t = 0, S_IFREG: mode_t = 0, S_IFDIR: mode_t = 0, S_IROTH: mode_t = 0
public let CLOCK_REALTIME = _CLOCK_REALTIME, CLOCK_MONOTONIC = _CLOCK_MONOTONIC
"""
# Replaces "Glibc" in binary modules, so that `canImport(Glibc)` is false. It must have the same length.
LIBC = "MacOS"


def run(*words: object) -> str:
    """The output of a command that must succeed."""
    result = subprocess.run([str(word) for word in words], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


class MacSDK:
    def __init__(self, folder: Path, version: str) -> None:
        info = json.loads(run("swiftc", "-print-target-info"))
        resources = Path(info["paths"]["runtimeResourcePath"])
        self.folder, self.version = folder, version
        self.tools = resources.parents[1] / "bin"
        self.host = info["target"]["triple"]
        self.modules = folder / "modules"
        self.modules.mkdir()
        (folder / "swift").mkdir()
        for name in ("shims", "clang"):
            (folder / "swift" / name).symlink_to(resources / name)
        self.root = folder / "MacOSX.sdk"
        self.include = self.root / "usr/include"
        headers = metadata.distribution("ziglang").locate_file("ziglang/lib/libc/include/any-darwin-any")
        shutil.copytree(str(headers), self.include)

        self.add_c_module("Darwin", DARWIN_HEADERS.split())
        self.add_placeholders([LIBC, f"Swift{LIBC}", "Dispatch", "CDispatch", "_FoundationCShims"])
        for module in resources.glob(f"linux/*.swiftmodule/{self.host}.swiftmodule"):
            if module.parent.stem != "Glibc":
                self.add_linux_module(module.parent.stem, module)
        (folder / "Darwin.swift").write_text(DARWIN_OVERLAY)
        self.emit_module("Darwin", [folder / "Darwin.swift"])

    def add_c_module(self, name: str, headers: Iterable[str]) -> None:
        (self.include / f"{name}.h").write_text("".join(f"#include <{header}>\n" for header in headers))
        with (self.include / "module.modulemap").open("a") as modules:
            modules.write(f'module {name} [system] {{ header "{name}.h" export * }}\n')

    def add_placeholders(self, names: Iterable[str]) -> None:
        """For C modules that only the Linux modules import. Their libc types resolve to Darwin's."""
        for name in names:
            self.add_c_module(name, ["Darwin.h"])

    def add_linux_module(self, name: str, path: Path) -> None:
        target = "arm64-apple-macosx11.".ljust(len(self.host), "0")
        content = path.read_bytes().replace(self.host.encode(), target.encode(), 1)
        (self.modules / f"{name}.swiftmodule").write_bytes(content.replace(b"Glibc", LIBC.encode()))

    def clang(self, architecture: str, *words: object) -> None:
        target = f"{architecture}-apple-macosx{self.version}"
        run(self.tools / "clang", "-target", target, "-isysroot", self.root, *words)

    def swift(self, name: str, *words: object) -> None:
        run(self.tools / "swift-frontend", "-frontend", "-target", f"arm64-apple-macosx{self.version}",
            "-sdk", self.root, "-resource-dir", self.folder / "swift", "-I", self.modules,
            "-module-cache-path", self.folder / "cache", "-disable-objc-interop", "-parse-as-library",
            "-module-name", name, *words)

    def emit_module(self, name: str, words: Iterable[object]) -> None:
        """Checks the declarations, and makes them available for import."""
        self.swift(name, "-emit-module", "-experimental-skip-all-function-bodies",
                   "-o", self.modules / f"{name}.swiftmodule", *words)
