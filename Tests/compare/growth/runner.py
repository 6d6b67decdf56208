"""Runs cases on copies of filled stores."""

import contextlib
import copy
import dataclasses
import os
import pathlib
import shutil
import subprocess
import sys
import traceback
from collections.abc import Iterator

from harness import COMPARED_ETCD, etcd_name

from growth import report
from growth.case import Case, Data
from growth.members import ManagedMember, Member
from growth.meter import Cost
from growth.trial import Trial


@dataclasses.dataclass(frozen=True)
class Settings:
    scale: float
    is_smoke: bool
    has_etcd: bool
    # For one trial, or for filling one store.
    limit_seconds: float

    def sizes(self, data: Data) -> list[int]:
        usual = max(2, round(data.size * self.scale))
        return [usual] if self.is_smoke else [usual, 10 * usual]


class TimedOut(Exception):
    pass


class Stores:
    """The stopped members that have one content, by server and size. Each is filled at its first use."""

    def __init__(self, data: Data, settings: Settings, resources: contextlib.ExitStack):
        self.data = data
        self.settings = settings
        self.resources = resources
        self.members: dict[tuple[str, int], Member] = {}
        # The commands, calls and RPCs that were measured on Martlet.
        self.operations: set[str] = set()

    def measure(self, case: Case) -> list[report.Row]:
        """A case with a mark runs again, and the lower figures count."""
        kinds = ["martlet", *(["etcd"] if self.settings.has_etcd and case.etcd(COMPARED_ETCD) else [])]
        rows = [self._row(case, kind) for kind in kinds]
        if not any(row.failure for row in rows) and any(report.marks(row, rows) for row in rows):
            for row, kind in zip(rows, kinds):
                again = self._row(case, kind)
                row.failure, row.has_timed_out = again.failure, again.has_timed_out
                row.costs = list(map(Cost.lowest, row.costs, again.costs))
        return rows

    def _row(self, case: Case, kind: str) -> report.Row:
        row = report.Row("Martlet" if kind == "martlet" else etcd_name(COMPARED_ETCD), is_own=kind == "martlet")
        for size in self.settings.sizes(self.data):
            try:
                trial = self._run(case, kind, size)
            except TimedOut:
                row.failure, row.has_timed_out = f"{size:,} took over {self.settings.limit_seconds:g} s", True
                break
            except Exception as error:  # noqa: BLE001 - any failure is a result, and the other cases still run.
                print(f"{case.name}, {row.server}, size {size}:\n{traceback.format_exc()}", file=sys.stderr)
                row.failure = f"at {size:,}: {type(error).__name__}"
                break
            assert trial.meter.cost, f"{case.name} has measured nothing"
            row.costs.append(trial.meter.cost)
            row.is_own |= trial.has_own_tool
            if kind == "martlet":
                self.operations |= trial.operations | trial.meter.methods
        return row

    def _run(self, case: Case, kind: str, size: int) -> Trial:
        member = copy.copy(self._filled(kind, size))
        shutil.rmtree(member.data, ignore_errors=True)
        if (filled := pathlib.Path(member.directory, "filled")).exists():
            subprocess.run(["cp", "-a", filled, member.data], check=True)
            # Otherwise the copy would be written to the disk during the measurement.
            for path in filter(pathlib.Path.is_file, member.data.rglob("*")):
                with path.open("rb") as file:
                    os.fsync(file.fileno())
        with self._trial(member, size) as trial:
            if case.is_distant:
                trial.add_distance()
            case.run(trial)
        return trial

    def _filled(self, kind: str, size: int) -> Member:
        if (kind, size) not in self.members:
            member = ManagedMember() if self.data.is_managed else Member(kind, ["--enable-v2"])
            self.resources.callback(member.close)
            if self.data.fill:
                with self._trial(member, size) as trial:
                    self.data.fill(trial)
                    trial.meter.wait_until_idle()
                    trial.stop()
                member.data.rename(member.data.with_name("filled"))
            self.members[kind, size] = member
        return self.members[kind, size]

    @contextlib.contextmanager
    def _trial(self, member: Member, size: int) -> Iterator[Trial]:
        with contextlib.ExitStack() as resources:
            trial = Trial(member, size, resources)
            trial.limit(self.settings.limit_seconds)
            try:
                trial.start()
                yield trial
            except Exception as error:
                if trial.has_timed_out:
                    raise TimedOut from error
                raise
