"""The command line of Tests/run."""

import argparse
import os
import signal
import sys

from runner.parts import PARTS, SHORTCUTS, needs_root
from runner.session import Session, interrupt
from runner.steps import IS_LONG, ROOT


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="Tests/run", allow_abbrev=False,
        description="Without an option, run the default tier. It installs the build's libraries if they are missing, "
                    "and otherwise needs no root and installs only into .build.",
        epilog=f"The parts are: {', '.join(PARTS)}. MARTLET_LONG=1 selects the long forms of the tests, and without "
               "an option all parts. See Tests/README.md.")
    options = parser.add_mutually_exclusive_group()
    options.add_argument("--system", dest="names", action="store_const", const=["system"],
                         help="run the system tier, which needs root and installs packages")
    options.add_argument("--all", dest="names", nargs="*", metavar="PART", choices=list(PARTS),
                         help="run everything, or the given parts")
    options.add_argument("--quick", dest="names", action="store_const", const=["quick"],
                         help="run the fast unit tests and a few simulator seeds in a debug build")
    options.add_argument("--thread-sanitizer", dest="names", action="store_const", const=["thread-sanitizer"],
                         help="run the threaded unit tests under Thread Sanitizer")
    options.add_argument("--list-parts", action="store_true", help="print the names of the parts")
    parser.set_defaults(names=[] if IS_LONG else ["default"])
    return parser


def main() -> int:
    parser = make_parser()
    arguments = parser.parse_args()
    if arguments.list_parts:
        print("\n".join(PARTS))
        return 0
    chosen = {name: (PARTS | SHORTCUTS)[name] for name in arguments.names or PARTS}
    for name, steps in chosen.items():
        if os.geteuid() != 0 and any(map(needs_root, steps)):
            parser.error(f"{name} installs packages and needs root; run it in a container or a virtual machine")
    os.environ["MARTLET_BIN_DIR"] = f"{ROOT}/.build/release"
    # With it, every worker and every script of a test would compile its modules again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    # A shell's background job ignores interrupts, and so would every program that a test interrupts.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, interrupt)
    session = Session(ROOT / ".build/test-logs")
    try:
        for name, steps in chosen.items():
            session.run_part(name, steps)
    except KeyboardInterrupt:
        session.print_failures()
        print("interrupted", file=sys.stderr)
        return 130
    return 0 if session.finish() else 1


sys.exit(main())
