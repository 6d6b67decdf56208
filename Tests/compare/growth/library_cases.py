"""The calls of the Swift client, through `martlet-bench library-call`."""

from growth import shapes
from growth.case import Case, Step, never
from growth.commands import command
from growth.shapes import FEW, FLAT, MIXED, SMALL_KEYS_BEFORE_LARGE, VERSIONS


def call(name: str, prefix: str = "k/", more: int = 0) -> Step:
    return command(f"martlet-bench library-call {name} {prefix} --endpoints={{endpoint}}",
                   lambda trial, output: int(output) == trial.size + more)


TASKS = FLAT.sized(200)
READS = ("get", "pages", "stream", "list", "cache", "typed-cache", "follow", "transact")
CASES = [
    *(Case(f"swift-{name}", FLAT, call(name)) for name in READS),
    *(Case(f"swift-{name}-mixed", MIXED, call(name, more=SMALL_KEYS_BEFORE_LARGE), never) for name in ("pages", "stream", "cache")),
    *(Case(f"swift-{name}-distant", FEW, call(name), never, is_distant=True) for name in ("pages", "stream")),
    Case("swift-history", FLAT, call("history")),
    Case("swift-versions", VERSIONS, call("versions", shapes.key(0).decode())),
    Case("swift-watches", TASKS, call("watches")),
    Case("swift-leases", TASKS, call("leases")),
    Case("swift-expiring-puts", TASKS, call("expiring-puts")),
    Case("swift-snapshot", FLAT, command("martlet-bench library-call snapshot k/ --endpoints={endpoint}",
                                         lambda trial, output: int(output) > trial.size * shapes.VALUE_BYTES)),
]
