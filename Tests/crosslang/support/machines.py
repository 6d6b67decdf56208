"""Machines with their own network, host name and mounts, on one switch that leads nowhere else. Needs root."""

import json
import os
import pathlib
import signal
import subprocess

import managed
from cluster_load import eventually
from harness import START_SECONDS, STOP_SECONDS, martlet_binary
from typing_extensions import Self


class Namespaces:
    """They last as long as a process that holds them."""

    def __init__(self) -> None:
        self.holder = subprocess.Popen(["unshare", "--net", "--uts", "--mount", "sh", "-c", "echo; exec cat"],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline(), "cannot create namespaces"
        self.enter = ["nsenter", f"--target={self.holder.pid}", "--net", "--uts", "--mount"]

    def shell(self, script: str) -> None:
        subprocess.run([*self.enter, "sh", "-ec", script], check=True, timeout=START_SECONDS)

    def close(self) -> None:
        self.holder.communicate(timeout=STOP_SECONDS)


class Machine(Namespaces):
    """It runs one server at a time, in its home directory."""

    def __init__(self, name: str, folder: pathlib.Path):
        super().__init__()
        self.home = self.working_directory = folder / name
        self.home.mkdir()
        self.log_path, self.hosts = folder / f"{name}.log", folder / f"{name}.hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        self.process: subprocess.Popen | None = None
        self.arguments: tuple[str, ...] = ()
        self.shell(f"hostname {name}; mount --bind {self.hosts} /etc/hosts; ip link set lo up")

    def renumber(self, *addresses: str, device: str = "eth0") -> None:
        """The addresses have prefix lengths, and replace all others of the device."""
        self.shell(f"ip address flush dev {device} scope global" + "".join(
            f"; ip address add {address} dev {device}{' nodad' * (':' in address)}" for address in addresses))

    def _command(self, program: str, *arguments: str) -> list[str]:
        return [*self.enter, "env", f"--chdir={self.working_directory}", program, *arguments]

    def start(self, *arguments: str, wait: bool = True) -> None:
        """Starts `martlet`, by default with the same arguments as before."""
        self.arguments = arguments or self.arguments
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(self._command(martlet_binary(), *self.arguments), stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL, env=managed.environment(self.home))
        if wait:
            self.wait_for_log("serves at" if self.arguments[0] in ("init", "join") else "ready to serve client")

    def fails(self, *arguments: str) -> str:
        """Runs `martlet`, which must fail; returns its output."""
        self.start(*arguments, wait=False)
        eventually("the end", lambda: self.process.poll() is not None or "serves at" in self.log())
        assert self.process.poll() == 1, self.log()
        return self.log()

    def log(self) -> str:
        """The output of the latest start."""
        return self.log_path.read_text()

    def wait_for_log(self, text: str) -> None:
        eventually(text, lambda: self.process.poll() is not None or text in self.log())
        assert text in self.log(), self.log()

    def stop(self, number: int = signal.SIGKILL) -> None:
        if self.process and self.process.poll() is None:
            os.kill(self.process.pid, number)
            self.process.wait(STOP_SECONDS)

    def run(self, command: str, stdin: str = "") -> subprocess.CompletedProcess:
        """Runs a shell command, whose martletctl has only the credentials and endpoints in the home directory."""
        environment = managed.environment(self.home)
        environment["PATH"] = f"{pathlib.Path(martlet_binary()).parent}:{environment['PATH']}"
        return subprocess.run(self._command("sh", "-c", command), input=stdin, capture_output=True, text=True,
                              env=environment, timeout=3 * START_SECONDS, check=False)

    def ctl(self, arguments: str) -> str:
        """Repeats a command of martletctl until it succeeds; returns its output."""
        def attempt() -> subprocess.CompletedProcess:
            done = self.run(f"martletctl {arguments}")
            assert done.returncode == 0, done.stdout + done.stderr + self.log()[-3000:]
            return done
        return eventually(arguments, attempt, pause=0.2).stdout.strip()

    def wait_for_members(self, hosts: dict[str, str], port: int = 2380) -> None:
        """Waits until the member list has these names, each with the URLs of its host."""
        def check() -> bool:
            rows = json.loads(self.ctl("member list -w json"))["members"]
            assert {row.get("name"): row["peerURLs"] + row.get("clientURLs", []) for row in rows} == {
                name: [f"https://{host}:{port}", f"https://{host}:2379"] for name, host in hosts.items()}
            return True
        eventually("the member list", check, pause=0.2)

    def close(self) -> None:
        self.stop()
        super().close()


class Switch(Namespaces):
    def __init__(self, folder: pathlib.Path):
        super().__init__()
        self.folder = folder
        self.machines: list[Machine] = []
        self.shell("ip link add name lan type bridge mcast_snooping 0; ip link set lan up")

    def machine(self, name: str, *addresses: str) -> Machine:
        machine = Machine(name, self.folder)
        self.machines.append(machine)
        port = f"machine{len(self.machines)}"
        self.shell(f"ip link add name {port} type veth peer name eth0 netns {machine.holder.pid}; "
                   f"ip link set {port} master lan up")
        machine.shell("ip link set eth0 up")
        machine.renumber(*addresses)
        eventually("the link", lambda: "state UP" in machine.run("ip link show eth0").stdout)
        return machine

    def cluster(self, *addresses: str, flags: tuple[str, ...] = ()) -> list[Machine]:
        """Members a, b, ... with default names, directories and addresses. Only a has credentials."""
        machines = [self.machine(name, address) for name, address in zip("abcde", addresses, strict=False)]
        machines[0].start("init", *flags)
        for machine in machines[1:]:
            machine.start("join", machines[0].ctl("member invite"))
        return machines

    def forget_neighbours(self) -> None:
        for machine in self.machines:
            machine.shell("ip neighbour flush all")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_) -> None:
        for machine in self.machines:
            machine.close()
        self.close()
