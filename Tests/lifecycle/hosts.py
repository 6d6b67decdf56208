"""Machines that all have their own disk at one path, and a shared file system at another."""

import contextlib
import os
import pathlib
import shlex
import signal
import subprocess
from typing import NamedTuple

import harness
from support.machines import Switch

from lifecycle.beliefs import PATIENCE_SECONDS, Belief, Violation, expect, patiently, require
from lifecycle.clients import ConfigFile

ADMIN_FILE = ".config/martlet/config.yaml"
PROGRAMS = pathlib.Path(harness.martlet_binary()).resolve().parent
OWNER_ADDRESS = "10.0.200.1"
# The exit codes of a member that refuses to run.
REFUSALS = (1, 78)
SLOW_LINK = "root tbf rate 400kbit burst 4kb latency 2s"


class Result(NamedTuple):
    code: int
    stdout: str
    stderr: str

    @property
    def text(self) -> str:
        return (self.stdout + self.stderr).strip()


def execute(words: list[str], variables: dict[str, str] | None = None,
            seconds: float = 2 * PATIENCE_SECONDS) -> Result:
    """Kills the command and its children after `seconds`."""
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.PIPE, env=variables, process_group=0) as process:
        try:
            output = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            output = process.communicate()
    return Result(process.returncode, *output)


class Site:
    """The network and the folders. This process, which has no other network, joins the switch."""

    def __init__(self, switch: Switch):
        self.switch, self.folder = switch, switch.folder
        # Each machine mounts its own disk at `home`, and `share` at `mount`.
        self.home, self.mount, self.share, self.vault = folders = [
            self.folder / name for name in ("home", "mnt", "share", "vault")]
        for folder in folders:
            folder.mkdir()
        self.variables = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "HOME": str(self.home),
                          "TMPDIR": str(self.home), "MARTLET_ASSERTIONS": "1"}
        # That of the members with etcd's flags.
        self.peer_scheme = "http"
        self._addresses = (f"10.0.{100 + n // 250}.{n % 250 + 1}" for n in range(25_000))
        subprocess.run(["sh", "-ec", (
            f"ip link add eth0 type veth peer name owner netns {switch.holder.pid};"
            f"ip address add {OWNER_ADDRESS}/16 dev eth0; ip link set eth0 up; ip link set lo up")],
            check=True)
        switch.shell("ip link set owner master lan up")

    def new_address(self) -> str:
        return next(self._addresses)

    def record(self, line: str) -> None:
        """Adds a line to the commands that a person can repeat."""
        with (self.folder / "commands.txt").open("a") as file:
            print(line.replace(str(self.folder), ""), file=file)


class Server:
    """One process of a machine. `{address}` in a flag stands for the machine's present address."""

    def __init__(self, host: "Host", log_name: str):
        self.host, self.log_path = host, host.site.folder / f"{log_name}.log"
        self.program = "martlet"
        self.words: list[str] = []
        self.flags: dict[str, str] = {}
        # None while it is meant to be stopped.
        self.process: subprocess.Popen[bytes] | None = None
        self._log_start = 0

    @property
    def has_exited(self) -> bool:
        return self.process is not None and self.process.poll() is not None

    @property
    def is_serving(self) -> bool:
        return "ready to serve client requests" in self.log()

    def log(self) -> str:
        """The output since the latest start."""
        return self.log_path.read_bytes()[self._log_start:].decode(errors="replace")

    def complaints(self) -> str:
        lines = [line for line in self.log().splitlines() if '"level":"info"' not in line]
        return "\n".join(lines[-4:])

    def launch(self) -> None:
        assert self.process is None
        flags = (f"--{name}={value}".replace("{address}", self.host.address)
                 for name, value in self.flags.items())
        words = [self.program, *self.words, *flags]
        self.host.record(f"{shlex.join(words)} &")
        with self.log_path.open("ab") as log:
            self._log_start = log.tell()
            self.process = subprocess.Popen([*self.host.enter, *words], stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL, env=self.host.site.variables)

    def serves_or_exits(self) -> bool:
        """Waits for either, and returns whether it serves."""
        patiently(Belief.RUNNING, lambda: expect(
            self.has_exited or self.is_serving,
            f"{self.host.name} does not serve:\n{self.complaints()}"))
        return not self.has_exited

    def check_running(self) -> None:
        if self.has_exited:
            raise Violation(Belief.RUNNING, f"{self.host.name} has exited:\n{self.complaints()}")

    def wait(self) -> None:
        self.serves_or_exits()
        self.check_running()

    def start(self) -> None:
        self.launch()
        self.wait()

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        process, self.process = self.process, None
        if process and process.poll() is None:
            self.host.record(f"kill -{how.name[3:]} %%; wait %%")
            process.send_signal(how)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(PATIENCE_SECONDS)
            # A copy may exit by itself just before it is killed.
            is_refusal = how == signal.SIGKILL and process.returncode in REFUSALS
            require(process.returncode in (0, -how) or is_refusal, Belief.RUNNING,
                    f"{self.host.name} stops with {process.returncode}:\n{self.complaints()}")

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    def restart(self) -> None:
        self.stop()
        self.start()


class Host:
    def __init__(self, site: Site, name: str):
        self.site, self.name, self.address = site, name, site.new_address()
        self.machine = site.switch.machine(name, f"{self.address}/16")
        self.disk: pathlib.Path = self.machine.home
        self.machine.shell(f"mount --bind {self.disk} {site.home}; mkdir {site.home}/local;"
                           f"mount --bind {site.share} {site.mount}")
        self.enter = [*self.machine.enter, "env", f"--chdir={site.home}"]
        self.server = Server(self, name)
        # Whether the transcript omits it, as for the machines of checks.
        self.is_quiet = False

    @property
    def member(self) -> str:
        """The member's name, which a successor or a copy shares."""
        return self.server.flags["name"]

    @property
    def log_flag(self) -> str:
        """For martletutl."""
        return f" --wal-dir {self.site.home}/wal" * ("wal-dir" in self.server.flags)

    @property
    def admin_file(self) -> ConfigFile:
        return ConfigFile.read(self.disk / ADMIN_FILE)

    def record(self, command: str) -> None:
        if not self.is_quiet:
            self.site.record(f"{self.name} {self.address}$ {command}")

    def run(self, command: str, endpoints: str = "",
            seconds: float = 2 * PATIENCE_SECONDS) -> Result:
        variables = {**self.site.variables, "ETCDCTL_DIAL_TIMEOUT": "10s",
                     "ETCDCTL_COMMAND_TIMEOUT": "30s"}
        if endpoints and "--endpoints" not in command:
            variables["ETCDCTL_ENDPOINTS"] = endpoints
        return execute([*self.enter, "sh", "-c", command], variables, seconds)

    def shell(self, command: str) -> None:
        """For commands that are not under test."""
        self.record(command)
        result = self.run(command)
        assert result.code == 0, f"{command}: {result.text}"

    def erase(self) -> None:
        self.server.kill()
        self.shell("rm -rf data wal .config")

    def renumber(self, address: str) -> None:
        self.shell(f"ip address flush dev eth0; ip address add {address}/16 dev eth0")
        self.address = address

    def copy_from(self, original: "Host") -> None:
        """Takes a snapshot of the disk and the service of another machine."""
        source = original.server
        with harness.paused(source.process) if source.process else contextlib.nullcontext():
            self.shell(f"cp -a --sparse=always {original.disk}/. .")
        self.server.program, self.server.words = source.program, source.words.copy()
        self.server.flags = source.flags.copy()
