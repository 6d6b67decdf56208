"""The builds of the package. Each has its own directory, because a change of options recompiles everything."""

import dataclasses
import pathlib
import re
import shlex
import shutil
from collections.abc import Mapping, Sequence

from runner.steps import ROOT, Result, Step, command

# The steps use the layout of this build system, which is not the default from Swift 6.4 on.
NATIVE = ["--build-system", "native"]


@dataclasses.dataclass(frozen=True)
class Build:
    name: str
    products: str
    # Of `swift build` and `swift test`.
    options: Sequence[str]
    variables: Mapping[str, str] = dataclasses.field(default_factory=dict)

    def step(self, *needs: Step) -> Step:
        line = shlex.join(["swift", "build", "--build-tests", *NATIVE, *self.options])
        return command(f"{self.name} build", line, *needs, **self.variables)


def sanitizer_options(wrappers: pathlib.Path) -> list[str]:
    """Links the object of tsan-annotations.c, without which the sanitizer reports correctly ordered accesses."""
    symbols = re.findall(r'#define \w+ "(.*)"', (ROOT / "Tests/tsan-annotations.c").read_text())
    options = [str(wrappers), *(f"--wrap={symbol}" for symbol in symbols)]
    return [word for option in options for word in ("-Xlinker", option)]


LINKER = ["-Xswiftc", "-use-ld=lld"] if shutil.which("ld.lld") else []
REUSE_BORINGSSL = {"CC": str(ROOT / "Tests/reuse-boringssl")}
ANNOTATIONS = ".build/tsan-annotations.o"

# With the options of the README's first command, so that nothing is compiled twice.
RELEASE = Build("release", ".build/release", ["-c", "release"])
# Only a debug build has all assertions and the checks of exclusive access.
DEBUG = Build("debug", ".build/quick/debug",
              ["--scratch-path", ".build/quick", "-debug-info-format", "none", *LINKER], REUSE_BORINGSSL)
SANITIZED = Build("sanitized", ".build-tsan/debug",
                  ["--scratch-path", ".build-tsan", "--sanitize=thread", *LINKER,
                   *sanitizer_options(ROOT / ANNOTATIONS)])


def find_warnings(root: pathlib.Path) -> list[Result]:
    """The warnings of the release build in our own files.

    They come from the diagnostics that the compiler has saved: `-warnings-as-errors` would need a second build, and
    an incremental build prints only the warnings of the modules that it compiles."""
    saved = sorted((root / RELEASE.products).glob("*.build/*.dia"))
    if not saved:
        return [Result("the build has saved no diagnostics", "", "failed")]
    own_file = re.compile(re.escape(bytes(root)) + rb"/((?:Sources|Tests)/[ -~]+?\.swift)")
    files = {name.decode() for path in saved for name in own_file.findall(path.read_bytes())}
    return [Result(file, f"touch {shlex.quote(file)} && swift build -c release --build-tests {shlex.join(NATIVE)}", "failed",
                   reason="the compiler has a warning for this file")
            for file in sorted(files) if (root / file).exists()]
