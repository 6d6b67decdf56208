"""Prints the options of swiftc with which a fuzzer imports and links modules of a release build, as a response file.

usage: release_options.py FOLDER_OF_THE_PROGRAMS
"""

import json
import pathlib
import sys
from collections.abc import Iterator

# The fuzzers can import these and their dependencies. The first has all C modules among them, so its options are used.
MODULES = ("MartletJSONGateway", "MartletV2Keys", "MartletFiles", "NIOEmbedded")
COPIED_OPTIONS = ("-Xcc", "-package-name", "-swift-version", "-enable-upcoming-feature")


def options(products: pathlib.Path) -> Iterator[str]:
    description = json.loads((products / "description.json").read_text())
    commands = {command["moduleName"]: command for command in description["swiftCommands"].values()}
    arguments = iter(commands[MODULES[0]]["otherArguments"])
    for argument in arguments:
        if argument in COPIED_OPTIONS:
            yield from (argument, next(arguments))
    yield from ("-I", str(products / "Modules"), "-lprotobuf-c")

    for module in sorted({name for top in MODULES for name in (top, *description["targetDependencyMap"][top])}):
        if module in commands:
            yield from commands[module]["objects"]
        else:
            yield from map(str, products.glob(f"{module}.build/**/*.o"))


if __name__ == "__main__":
    if not (pathlib.Path(sys.argv[1]) / "description.json").exists():
        sys.exit("the fuzzer needs the release build: swift build -c release --build-tests --build-system native")
    for option in options(pathlib.Path(sys.argv[1])):
        print(json.dumps(option, ensure_ascii=False))
