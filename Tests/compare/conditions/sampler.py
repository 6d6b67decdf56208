"""Records the resources of members while a workload or an operation runs."""

import contextlib
import dataclasses
import threading
import time
from collections.abc import Iterator

from conditions.deployment import Deployment

INTERVAL_SECONDS = 0.1


@dataclasses.dataclass(frozen=True)
class Sample:
    seconds: float
    # The total of all members.
    cpu_seconds: float
    # Those of the largest member.
    memory_mb: float
    store_mb: float
    disk_mb: float


def take_sample(servers: Deployment) -> Sample:
    running = [member for member in servers.members if member.is_running]
    return Sample(time.monotonic(), servers.cpu_seconds(),
                  max(member.anonymous_bytes() for member in running) / 1e6,
                  max(member.store_bytes() for member in running) / 1e6,
                  max(member.disk_bytes() for member in running) / 1e6)


@contextlib.contextmanager
def sampling(servers: Deployment) -> Iterator[list[Sample]]:
    """The list grows during the block. It has a sample of its beginning and of its end."""
    samples = [take_sample(servers)]
    has_ended = threading.Event()

    def record() -> None:
        while not has_ended.wait(INTERVAL_SECONDS):
            # A member may be restarting, or replacing its store.
            with contextlib.suppress(OSError, ValueError, AssertionError):
                samples.append(take_sample(servers))

    thread = threading.Thread(target=record)
    thread.start()
    try:
        yield samples
    finally:
        has_ended.set()
        thread.join()
    samples.append(take_sample(servers))
