"""A deployment as its owner sees it, whether on machines or in pods."""

import abc
import contextlib
import itertools
import json
import pathlib
import random
import re
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from lifecycle.beliefs import Belief, NotYet, Violation, expect, patiently, require
from lifecycle.bucket import Bucket
from lifecycle.clients import Endpoint, Identity, Ledger
from lifecycle.hosts import OWNER_ADDRESS, Host, Result, Site
from lifecycle.model import Shape

Json = dict[str, Any]
# The errors after which an operator tries again.
TEMPORARY = re.compile(
    "unhealthy cluster|not enough started members|leader changed|no leader|not leader|timed out|"
    "deadline exceeded|in sync with leader|adopted and running|try again|SlowDown|"
    "connection refused|connection (was )?(closed|reset|lost)", re.IGNORECASE)


class Certificate(NamedTuple):
    user: str
    identity: Identity
    # A restore to an earlier revision may undo the granting or the withdrawal of its permissions.
    revision: int = 0
    is_renewable: bool = False


class World(abc.ABC):
    def __init__(self, site: Site, shape: Shape):
        self.site, self.shape = site, shape
        self.bucket = Bucket(OWNER_ADDRESS)
        site.variables |= self.bucket.variables
        # The machine on which checks rehearse disasters.
        self.spare = Host(site, "spare")
        self.spare.is_quiet = True
        self.ledger = Ledger(self.endpoints)
        self.settings: dict[str, str] = {}
        self.valid: list[Certificate] = []
        self.revoked: list[Certificate] = []
        # Those from before the present rotation of the authorities.
        self.retiring: list[Certificate] = []
        # The newest comes first.
        self.encryption_keys: list[pathlib.Path] = []
        # The latest Healthy status.
        self.report: Json = {}
        self.accident, self._accident_rng = "", random.Random(0)
        self._command_seconds = 0.05
        self._numbers = itertools.count(1)

    @abc.abstractmethod
    def begin(self, name: str, rng: random.Random) -> None: ...

    @abc.abstractmethod
    def endpoints(self) -> list[Endpoint]:
        """Those of the members that are meant to run."""

    @abc.abstractmethod
    def run(self, command: str, host: Host | None = None, **limit: float) -> Result:
        """Runs a command once, by default where the administrator works."""

    @abc.abstractmethod
    def record(self, command: str, host: Host | None = None) -> None: ...

    @abc.abstractmethod
    def check_running(self) -> None: ...

    @abc.abstractmethod
    def disturbed(self, accident: str, rng: random.Random) -> contextlib.AbstractContextManager:
        """Carries out the accidents that depend on the platform."""

    def new_name(self, prefix: str) -> str:
        return f"{prefix}{next(self._numbers)}"

    def new_encryption_key(self) -> pathlib.Path:
        path = self.site.vault / f"{self.new_name('member')}.key"
        self.site.record(f"martletutl key generate {path}")
        self.spare.shell(f"martletutl key generate {path}")
        self.encryption_keys.insert(0, path)
        return path

    @property
    def backup_source(self) -> str:
        """The flags with which martletutl reads the cluster's own history."""
        keys = ",".join(map(str, self.encryption_keys))
        return f"--from {self.report['backup']['url']}" + f" --backup-key-file {keys}" * bool(keys)

    def status(self, host: Host | None = None) -> Json:
        self.check_running()
        result = self.run("martletctl status -w json", host)
        expect(result.stdout.startswith("{"), f"status: {result.text}")
        return json.loads(result.stdout)

    def query(self, words: str) -> Any:
        def attempt() -> Any:
            start, result = time.monotonic(), self.run(f"martletctl {words} -w json")
            expect(result.code == 0, f"{words}: {result.text}")
            self._command_seconds = time.monotonic() - start
            return json.loads(result.stdout)
        return patiently(Belief.ACCESS, attempt, 0.5)

    def stored_settings(self) -> dict[str, str]:
        rows = self.query("setting list")
        return {row["name"]: row["value"] for row in rows if row["value"] is not None}

    def configuration(self) -> Json:
        """What a command that refuses must leave as it is."""
        state = {"users": self.query("user list").get("users"), "settings": self.stored_settings(),
                 "members": {row["ID"] for row in self.query("member list")["members"]}}
        if self.shape.is_managed:
            state["tokens"] = {row["id"] for row in self.query("token list")}
            authorities = self.query("authority status")["report"]["state"]
            state["authorities"] = authorities["active"], authorities.get("recovery_key")
        return state

    def try_command(self, command: str, host: Host | None = None) -> Result:
        """Runs a command that may refuse."""
        before = self.configuration()
        self.record(command, host)
        result = self.run(command, host)
        if result.code and not TEMPORARY.search(result.text):
            after = self.configuration()
            require(before == after, Belief.REFUSAL, f"{command}: {result.text}\n{before}\n{after}")
        return result

    def do(self, command: str, host: Host | None = None, done: str = "",
           has_quorum: bool = True) -> Result:
        """Runs a command of the guides, with the step's accident, until it has had its effect.

        `done` matches the error with which it says that an earlier attempt has had that effect."""
        attempts = 0
        if self.accident == "killed":
            seconds = self._accident_rng.uniform(0.5, 1.3) * self._command_seconds
            self.record(f"{command}  # killed after {seconds:.3f} s", host)
            self.run(command, host, seconds=seconds)
            attempts += 1

        def attempt() -> Result:
            nonlocal attempts
            attempts += 1
            result = self.run(command, host)
            if result.code == 0 or (done and attempts > 1 and re.search(done, result.text)):
                return result
            if TEMPORARY.search(result.text):
                raise NotYet(f"{command}: {result.text}")
            raise Violation(Belief.GUIDE, f"{command}: {result.text}")
        self.record(command, host)
        result = patiently(Belief.GUIDE, attempt, 1)
        if self.accident == "twice" and has_quorum:
            self.try_command(command, host)
        elif self.accident == "twice":
            self.record(command, host)
            self.run(command, host)
        return result

    def ctl(self, words: str, done: str = "") -> Result:
        return self.do(f"martletctl {words}", done=done)

    def set(self, name: str, value: str) -> None:
        self.ctl(f"setting set {name} {value}")
        self.settings[name] = value

    def unset(self, name: str) -> None:
        self.ctl(f"setting unset {name}")
        self.settings.pop(name, None)

    def revoke_all(self) -> None:
        self.revoked += [each._replace(revision=0) for each in self.valid]
        self.valid = []

    def linger(self, seconds: float) -> None:
        """Lets a situation last, while the load continues."""
        self.site.record(f"sleep {seconds:.1f}")
        time.sleep(seconds)

    @contextlib.contextmanager
    def suffering(self, accident: str, rng: random.Random) -> Iterator[None]:
        self.accident, self._accident_rng = accident, rng
        self.bucket.is_busy = accident == "busy-s3"
        with self.disturbed(accident, rng):
            yield
        self.accident, self.bucket.is_busy = "", False
