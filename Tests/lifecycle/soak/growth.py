"""Samples resource use, and decides whether it keeps growing."""

import contextlib
import os
import pathlib

MIB = 1 << 20
SAMPLES_MIN = 24
# By how much the minimum may rise from one quarter of the run to the next.
ALLOWANCES = {"heap": 2 * MIB, "resident": 8 * MIB, "descriptors": 1, "threads": 1, "disk": 8 * MIB,
              "backup": 32 * MIB}
# By how much the resident memory may exceed what malloc has in use: memtables, stacks and partly used pages.
OVERHEAD_BYTES_MAX = 64 * MIB


def disk_bytes(directory: pathlib.Path) -> int:
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(folder, name)).st_blocks * 512
    return total


def sample(cluster) -> dict[str, int]:
    values = {}
    for member in cluster.survivors:
        process = f"/proc/{member.process.pid}"
        heap, resident = member.heap_bytes(), member.anonymous_bytes()
        values[f"{member.name} heap"], values[f"{member.name} resident"] = heap, resident
        values[f"{member.name} descriptors"] = len(os.listdir(f"{process}/fd"))
        values[f"{member.name} threads"] = len(os.listdir(f"{process}/task"))
    for member in cluster.members:
        values[f"{member.name} disk"] = disk_bytes(member.data)
    values["cluster backup"] = disk_bytes(cluster.backup)
    return values


def check(samples: list[dict[str, int]]) -> None:
    """The first quarter is the warm-up. Minima ignore peaks, and two rises ignore a single step."""
    count, growing = len(samples), []
    quarters = [samples[count * n // 4:count * (n + 1) // 4] for n in range(4)]
    print("minimum in each quarter of the run:")
    for name in samples[0]:
        minima = [min(values[name] for values in quarter) for quarter in quarters]
        print(f"  {name:14}", *(f"{value:13,}" for value in minima))
        allowance = ALLOWANCES.get(name.split()[1])
        if allowance and min(minima[2] - minima[1], minima[3] - minima[2]) > allowance:
            growing.append(name)
    assert not growing, f"keeps growing: {', '.join(growing)}"


def check_resident(samples: list[dict[str, int]]) -> None:
    """Free memory must have returned to the system at some time in the second half of the run."""
    for name in (key.split()[0] for key in samples[0] if key.endswith(" resident")):
        overhead = min(values[f"{name} resident"] - values[f"{name} heap"] for values in samples[len(samples) // 2:])
        assert overhead <= OVERHEAD_BYTES_MAX, f"{name} keeps {overhead:,} resident bytes that it does not use"
