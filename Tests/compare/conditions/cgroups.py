"""Limits one server's memory, processors and read IOPS, with either version of cgroups.

Each group is created as near to the caller's own group as the version allows, so the limits above it still apply.
"""

import contextlib
import os
import pathlib
import tempfile
import time
from collections.abc import Iterator

from conditions.errors import Unsupported

MOUNT = pathlib.Path("/sys/fs/cgroup")
IS_UNIFIED = (MOUNT / "cgroup.controllers").exists()
MEMORY_FILE = "memory.max" if IS_UNIFIED else "memory.limit_in_bytes"
PERIOD_MICROSECONDS = 100_000
REMOVAL_SECONDS = 30
# Processes may fork while they are moved.
MOVE_ROUNDS = 10


def group_of(pid: int | str, controller: str) -> pathlib.Path:
    """`controller` has its name in version 1."""
    for line in pathlib.Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, names, path = line.split(":", 2)
        if ("" if IS_UNIFIED else controller) in names.split(","):
            return (MOUNT if IS_UNIFIED else MOUNT / controller) / path.lstrip("/")
    raise Unsupported(f"no cgroup has the controller {controller}")


def unified_parent(controller: str) -> pathlib.Path:
    """The nearest group whose children can have the controller. In version 2, such a group has no processes of its own."""
    own = group_of("self", controller)
    for group in (own, *own.parents):
        if group.is_relative_to(MOUNT) and controller in (group / "cgroup.subtree_control").read_text().split():
            return group
    # Only the machine's top group lacks that file. The processes in that of a container must move into a child first.
    if (MOUNT / "cgroup.type").exists():
        (MOUNT / "init").mkdir(exist_ok=True)
        for _ in range(MOVE_ROUNDS):
            for pid in (MOUNT / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    (MOUNT / "init/cgroup.procs").write_text(pid)
    (MOUNT / "cgroup.subtree_control").write_text(f"+{controller}")
    return MOUNT


@contextlib.contextmanager
def child_group(controller: str, settings: dict[str, str]) -> Iterator[pathlib.Path]:
    """Its processes must have been stopped when the block ends."""
    with contextlib.ExitStack() as stack:
        try:
            parent = unified_parent(controller) if IS_UNIFIED else group_of("self", controller)
            group = pathlib.Path(tempfile.mkdtemp(prefix="martlet-bench-", dir=parent))
            stack.callback(remove, group)
            for name, value in settings.items():
                (group / name).write_text(value)
        except OSError as error:
            raise Unsupported(f"cannot make a cgroup with the controller {controller}: {error}") from error
        yield group


def remove(group: pathlib.Path) -> None:
    deadline = time.monotonic() + REMOVAL_SECONDS
    while (group / "cgroup.procs").read_text() and time.monotonic() < deadline:
        time.sleep(0.01)
    group.rmdir()


@contextlib.contextmanager
def memory_limit(limit_bytes: int) -> Iterator[pathlib.Path]:
    """The limit includes the page cache. Swap would hide a process that exceeds it."""
    with child_group("memory", {MEMORY_FILE: str(limit_bytes)}) as group:
        swap = group / ("memory.swap.max" if IS_UNIFIED else "memory.swappiness")
        if swap.exists():
            swap.write_text("0")
        yield group


def processor_limit(count: float) -> contextlib.AbstractContextManager[pathlib.Path]:
    quota = int(count * PERIOD_MICROSECONDS)
    return child_group("cpu", {"cpu.max": f"{quota} {PERIOD_MICROSECONDS}"} if IS_UNIFIED else {"cpu.cfs_quota_us": str(quota)})


def read_limit(directory: str, iops: int) -> contextlib.AbstractContextManager[pathlib.Path]:
    """Limits the reads from the disk that holds the directory."""
    number = os.stat(directory).st_dev
    device = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    if not device.exists():
        raise Unsupported(f"{directory} is not on a block device")
    disk = ((device.parent if (device / "partition").exists() else device) / "dev").read_text().strip()
    if IS_UNIFIED:
        return child_group("io", {"io.max": f"{disk} riops={iops}"})
    return child_group("blkio", {"blkio.throttle.read_iops_device": f"{disk} {iops}"})


def joining(group: pathlib.Path) -> list[str]:
    """The prefix of a command that runs it in the group."""
    return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
