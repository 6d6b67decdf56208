"""Runs Tests/Client/FaultWorker, or a program with the same input and output, and reads its reports."""

import pathlib
import subprocess
from collections.abc import Sequence
from typing import NamedTuple

from cluster_load import eventually
from member_tools import tool
from support.credentials import Files


class Report(NamedTuple):
    time: float
    kind: str
    fields: list[str]


class Worker:
    def __init__(self, name: str, endpoints: list[str], folder: pathlib.Path,
                 variables: dict[str, str] | None = None, program: pathlib.Path | None = None,
                 prefix: Sequence[str] = ()):
        self.name = name
        self.path = folder / f"{name}.log"
        self.offset = 0
        self.parsed: list[Report] = []
        with self.path.open("ab") as output:
            self.process = subprocess.Popen(
                [*prefix, program or tool("client-fault-worker"), name, *endpoints],
                stdin=subprocess.PIPE, stdout=output, env=variables or {}, bufsize=0)

    def send(self, *commands: str) -> None:
        self.process.stdin.write("".join(f"{command}\n" for command in commands).encode())

    def reports(self, *kinds: str) -> list[Report]:
        with self.path.open("rb") as file:
            file.seek(self.offset)
            for line in file.read().split(b"\n")[:-1]:
                self.offset += len(line) + 1
                time, kind, *fields = line.decode().split("\t")
                self.parsed.append(Report(float(time), kind, fields))
        return [report for report in self.parsed if report.kind in kinds]

    def latest(self, kind: str) -> str | None:
        """The first field of the latest report of a kind."""
        return next((report.fields[0] for report in reversed(self.reports(kind))), None)

    def wait_for(self, kind: str, count: int = 1) -> Report:
        return eventually(f"{self.name} reports {kind}", lambda: self.reports(kind)[count - 1:])[0]

    def stop_roles(self) -> None:
        count = len(self.reports("stopped"))
        self.send("stop")
        self.wait_for("stopped", count + 1)

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()


def tls_variables(files: Files) -> dict[str, str]:
    """The variables of a worker that uses these files, and follows their replacement."""
    folder = files.certificate.parent
    (folder / "client.pem").symlink_to(files.certificate)
    (folder / "client.key").symlink_to(files.key)
    return {"TLS_DIRECTORY": str(folder)}
