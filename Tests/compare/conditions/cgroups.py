"""Limits one server's memory and read IOPS, with version 1 of cgroups.

Each group is a new child of the benchmark's own group, so the limits of that group still apply.
"""

import contextlib
import os
import pathlib
import tempfile
import time
from collections.abc import Iterator

from conditions.errors import Unsupported

REMOVAL_SECONDS = 30


@contextlib.contextmanager
def child_group(controller: str, setting: str, value: str) -> Iterator[pathlib.Path]:
    """Its processes must have been stopped when the block ends."""
    own = {name: path for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()
           for _, names, path in [line.split(":", 2)] for name in names.split(",")}
    if controller not in own:
        raise Unsupported(f"no {controller} controller of cgroup v1")
    with contextlib.ExitStack() as stack:
        try:
            group = pathlib.Path(tempfile.mkdtemp(
                prefix="martlet-bench-", dir=f"/sys/fs/cgroup/{controller}{own[controller]}"))
            stack.callback(remove, group)
            (group / setting).write_text(value)
        except OSError as error:
            raise Unsupported(f"cannot set {setting} in a new cgroup: {error.strerror}") from error
        yield group


def remove(group: pathlib.Path) -> None:
    deadline = time.monotonic() + REMOVAL_SECONDS
    while (group / "cgroup.procs").read_text() and time.monotonic() < deadline:
        time.sleep(0.01)
    group.rmdir()


def memory_limit(limit_bytes: int) -> contextlib.AbstractContextManager[pathlib.Path]:
    """The limit includes the page cache."""
    return child_group("memory", "memory.limit_in_bytes", str(limit_bytes))


def read_limit(directory: str, iops: int) -> contextlib.AbstractContextManager[pathlib.Path]:
    """Limits the reads from the disk that holds the directory."""
    number = os.stat(directory).st_dev
    device = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    if not device.exists():
        raise Unsupported(f"{directory} is not on a block device")
    disk = device.parent if (device / "partition").exists() else device
    return child_group("blkio", "blkio.throttle.read_iops_device",
                       f"{(disk / 'dev').read_text().strip()} {iops}")


def joining(group: pathlib.Path) -> list[str]:
    """The prefix of a command that runs it in the group."""
    return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
