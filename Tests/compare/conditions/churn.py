"""The cost of compacting revisions that are scattered over the store of one member."""

from conditions.deployment import Deployment, Figures

COSTS = {"cpu_us": "server's CPU per {}, µs", "written_bytes": "written per {}, bytes",
         "read_bytes": "read by system calls per {}, bytes",
         "disk_read_bytes": "read from the disk per {}, bytes"}
MAIN_COSTS = ("cpu_us", "written_bytes")
# The dividend, the divisor and the label of each quotient.
QUOTIENTS = [
    *((cost, "deleted", label.format("deleted revision")) for cost, label in COSTS.items()),
    *((cost, "erased", COSTS[cost].format("erased revision")) for cost in MAIN_COSTS),
    *((f"cycle_{cost}", "deleted", COSTS[cost].format("update and its compaction")) for cost in MAIN_COSTS),
]
FINAL = {"hidden": "hidden revisions", "in_use_mb": "size in use, MB", "store_mb": "size of the store, MB"}
ROWS = {"compaction_ms": "compaction, ms", "compaction_cpu_ms": "server's CPU per compaction, ms",
        "all_deleted": "all rounds: deleted revisions",
        **{f"{cost}/{count}": f"all rounds: {label}" for cost, count, label in QUOTIENTS},
        **{f"final_{name}": f"at the end: {label}" for name, label in FINAL.items()}}


def run(servers: Deployment, updates: int, cycles: int = 1, is_measured: bool = True) -> Figures:
    """In each cycle, updates that many random keys and compacts physically."""
    (member,) = servers.members
    padding = servers.snapshot_count if is_measured and not servers.size.is_smoke else 0
    figures = servers.drive("churn", clients=8, total=updates, cycles=cycles, padding=padding,
                            metrics=member.metrics_url)
    return figures | {"compaction_cpu_ms": figures["cpu_us"] / cycles / 1000,
                      "store_mb": member.store_bytes() / 1e6}


def summarize(rounds: list[Figures]) -> Figures:
    """A median would omit work that is deferred from one round to another."""
    def total(name: str) -> float:
        return sum(one[name] for one in rounds)

    return {"all_deleted": total("deleted"),
            **{f"{cost}/{count}": total(cost) / total(count) for cost, count, _ in QUOTIENTS if total(count) > 0},
            **{f"final_{name}": rounds[-1][name] for name in FINAL}}
