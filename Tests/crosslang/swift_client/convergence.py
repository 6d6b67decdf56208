"""The state that the workers must reach without faults. It also proves that every role does its work."""

import time

from swift_client.administrator import Administrator
from swift_client.history import LOCK, PERMANENT, ROTATING, SERVICE, TRY_LOCK, State
from swift_client.holder_checks import holds_of
from swift_client.reader_checks import WATCHES, watch_reports
from swift_client.worker import Worker

PATIENCE_SECONDS = 90
# Once a quorum can be reached, every watch, cache and registration is current within this time.
RECOVERY_SECONDS = 30


def missing_work(workers: list[Worker], since: float):
    """Yields the roles that have done nothing after `since`."""
    written = {report.fields[0].split()[1].rpartition("/")[0]
               for worker in workers for report in worker.reports("fenced") if report.time > since}
    yield from (f"a fenced write of {queue}" for queue in {LOCK, TRY_LOCK, ROTATING} - written)
    for worker in workers:
        roles = {kind: worker.reports(kind) for kind in ("current", "waited", "follow")}
        roles |= {name: [row for row in watch_reports(worker, name) if row.kind == "event"] for name in WATCHES}
        yield from (f"{worker.name} {role}" for role, rows in roles.items() if not rows or rows[-1].time < since)


def differences(workers: list[Worker], administrator: Administrator, state: State):
    """Yields the roles that disagree with the cluster."""
    candidates = administrator.read(PERMANENT).kvs
    if sorted(kv.value.decode() for kv in candidates) != [worker.name for worker in workers]:
        yield "the candidates"
        return
    leaders = [hold.key for hold in holds_of(workers) if hold.queue == PERMANENT and hold.last > time.monotonic() - 1]
    if leaders != [candidates[0].key.decode()]:
        yield "the running leaders"
    yield from (f"{worker.name} leader" for worker in workers if worker.latest("leader") != candidates[0].value.decode())
    yield from outdated(workers, administrator, state)


def outdated(workers: list[Worker], administrator: Administrator, state: State):
    """Yields the watches, caches and registrations that are not current."""
    if administrator.read(SERVICE).count != len(workers):
        yield "the registrations"
    expected = {"current": state.text, "follow": state.text,
                "instances": " ".join(f"{worker.name}=swift" for worker in workers)}
    for worker in workers:
        yield from (f"{worker.name} {kind}" for kind, text in expected.items() if worker.latest(kind) != text)
        for name in WATCHES:
            _, kind, fields = watch_reports(worker, name)[-1]
            is_newer = kind == "created" and int(fields[0]) >= state.revision
            if not is_newer and fields != [str(state.revision), state.events[-1]]:
                yield f"{worker.name} watch {name}"


def wait_until_empty(workers: list[Worker], pending, seconds: float = PATIENCE_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while True:
        for worker in workers:
            assert worker.process.poll() is None, f"{worker.name} has exited"
            assert not worker.reports("failed"), f"a role of {worker.name} has ended: {worker.reports('failed')}"
        if not (rest := list(pending())):
            return
        assert time.monotonic() < deadline, f"no convergence: {rest}"
        time.sleep(0.3)
