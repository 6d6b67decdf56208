"""The steps of each tier, and of each part of `--all`."""

import os
import random

from runner.python_tests import PYTEST, build_last_release, python_tests
from runner.steps import ROOT, Step, command
from runner.swift_builds import (
    ANNOTATIONS,
    DEBUG,
    RELEASE,
    REUSE_BORINGSSL,
    SANITIZED,
    find_warnings,
)
from runner.swift_tests import swift_tests

SYSTEM_TAGS = {"root", "slow"}
# The tests without timers run serially. The slowest targets have their own step, so that the tier uses two cores to its end.
SLOWEST_TARGETS = "^(MVCC|Raft|Simulation|Storage)Tests"
# Takes over a minute. The gate checks the simulator's reach with the injected bugs.
COVERAGE_TEST = "everyNamedStateIsReached"
BENCHMARKS = ("switch", "compare", "compare_cluster", "failover", "library", "v2", "store", "backup", "real", "load", "handshakes",
              "recovery", "memory", "partial", "apply", "isolation", "sizes")
FUZZERS = ("proto", "bolt", "http1", "websocket", "json", "v2")
# The cases of Tests/systems/run.
SYSTEMS = ("debian-13", "debian-sid", "oldest-libraries", "newest-libraries", "swift-build", "processors", "oldest-python")
LONG_FORM = {"MARTLET_LONG": "1"}
SHORT_FORM = {"MARTLET_LONG": "0"}
# Chosen here, so that the command that repeats a failure has it.
NEW_SEED = random.randrange(10**9)
SANITIZER_OPTIONS = "halt_on_error=1 " + os.environ.get("TSAN_OPTIONS", "")

libraries = command("libraries", "Tests/install")
libraries_check = command("check of the libraries", "Tests/install --check")
clients = command("clients", "Tests/install --clients")
# Compiles the test files during the build. Otherwise all workers would do it at once.
collection = command("collection of the Python tests", f"{PYTEST} Tests/crosslang --collect-only -qq", clients)
build = RELEASE.step(libraries)
# Never concurrently with a build: apt may replace the headers that it reads.
packages = command("Debian packages", "Tests/install --apt", build)
tools = command("tools", "Tests/install --tests", packages)
all_tools = command("further tools", "Tests/install --all", tools)
# Beside the other tests, this build would take most of the time limit of the first test that needs it.
go_packages = command("Go packages", ".build/venv/bin/python -m support.go", tools, PYTHONPATH="Tests:Tests/crosslang")


def debug_steps(libraries: Step, omitted_tags: set[str], seeds: int) -> list[Step]:
    built = DEBUG.step(libraries)
    return [
        swift_tests("Swift tests in the debug build", DEBUG, built, without=omitted_tags, variables=SHORT_FORM),
        command("simulator in the debug build", f"{DEBUG.products}/martlet-sim --seeds 0..<{seeds} --jobs 1", built),
    ]


def sanitizer_steps(libraries: Step) -> list[Step]:
    wrappers = command("annotations", f"clang -c -O1 -fPIC Tests/tsan-annotations.c -o {ANNOTATIONS}", libraries)
    return [swift_tests("Swift tests under Thread Sanitizer", SANITIZED, SANITIZED.step(wrappers),
                        only={"threads", "timers"},
                        variables={**SHORT_FORM, "TSAN_OPTIONS": SANITIZER_OPTIONS})]


PARTS = {
    "default": [
        build,
        python_tests("default", build, collection, workers=4),
        swift_tests("Swift tests without timers", RELEASE, build, without=SYSTEM_TAGS | {"timers"},
                    arguments=["--no-parallel", "--skip", SLOWEST_TARGETS]),
        swift_tests("Swift tests with timers", RELEASE, build, only={"timers"}, without=SYSTEM_TAGS),
        swift_tests("Swift tests of the slowest targets", RELEASE, build, without=SYSTEM_TAGS | {"timers"},
                    arguments=["--no-parallel", "--filter", SLOWEST_TARGETS]),
    ],
    "system": [
        tools,
        build_last_release(packages),
        # No step waits for these two, so they take the processor time that the others leave.
        command("Swift format", "nice -n 19 swift format lint --strict --recursive Package.swift Sources Tests"),
        command("models", "nice -n 19 Tests/models/run", tools),
        swift_tests("Swift tests of system", RELEASE, build, only=SYSTEM_TAGS, may_skip=False,
                    arguments=["--skip", COVERAGE_TEST]),
        Step("compiler warnings", lambda _: find_warnings(ROOT), [build]),
        command("Python lint", "Tests/lint-python", tools),
        command("generated code", "codegen/generate --check", tools),
        command("documentation", "Tests/documentation", tools),
        python_tests("system", tools, go_packages, with_release=True, with_draft=True, workers=10),
    ],
    "exhaustive": [
        python_tests("exhaustive", all_tools, go_packages, with_release=True),
        swift_tests("coverage of the simulator", RELEASE, build, may_skip=False, arguments=["--filter", COVERAGE_TEST]),
    ],
    "etcd": [
        python_tests("etcd", tools),
        swift_tests("Swift client with all servers", RELEASE, tools, may_skip=False,
                    arguments=["--filter", "^MartletClientTests"], variables={"MARTLET_ALL_SERVERS": "1"}),
    ],
    "release": [
        python_tests("release", all_tools, with_draft=True),
        command("static link for arm64", "Tests/arm64/run static", all_tools),
    ],
    "languages": [python_tests("languages", all_tools, workers=1)],
    "benchmarks": [command(f"smoke run of {name}.py", f".build/venv/bin/python Tests/compare/{name}.py --smoke",
                           all_tools) for name in BENCHMARKS],
    "debug": debug_steps(libraries, set(), seeds=12),
    "sanitizer": sanitizer_steps(libraries),
    "seeds": [
        command("simulator with new seeds",
                f"{RELEASE.products}/martlet-sim --seeds {NEW_SEED}..<{NEW_SEED + 500} --jobs 1", build),
        python_tests("seeds", tools, variables={"MARTLET_SEED": str(NEW_SEED)}),
    ],
    "fuzzers": [command(f"fuzzer of {name}", f"Tests/fuzz/{name}/run 60", build) for name in FUZZERS],
    "long": [python_tests("long", all_tools, with_release=True, workers=3, variables=LONG_FORM)],
    "dependents": [python_tests("dependents", tools, workers=1, variables=LONG_FORM | REUSE_BORINGSSL)],
    "endurance": [python_tests("endurance", tools, workers=1, with_release=True, variables=LONG_FORM)],
    **{name: [command(name, f"Tests/systems/run {name}", all_tools)] for name in SYSTEMS},
}

# These install nothing.
SHORTCUTS = {
    "quick": debug_steps(libraries_check, SYSTEM_TAGS | {"cluster"}, seeds=4),
    "thread-sanitizer": sanitizer_steps(libraries_check),
}


def needs_root(step: Step) -> bool:
    return step is packages or any(map(needs_root, step.needs))
