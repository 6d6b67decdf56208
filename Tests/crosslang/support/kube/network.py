"""The pods' network: one switch that leads nowhere else, and the records of the cluster's DNS."""

import itertools
import pathlib
import struct

from name_server import NO_SUCH_NAME, NamedNetwork, encoded

from support.artifacts import output
from support.machines import Switch

DNS_HEADER_BYTES = 12


class Network(Switch):
    def __init__(self, folder: pathlib.Path):
        super().__init__(folder)
        # The address of each host, by namespace.
        self.records: dict[str, dict[str, str]] = {}
        self.numbers = itertools.count(1)


class Sandbox(NamedNetwork):
    """Namespaces with an address that was never used before, and a name server on their loopback."""

    def __init__(self, network: Network, name: str, is_isolated: bool = False):
        number = next(network.numbers)
        self.network, self.port = network, f"port{number}"
        self.address = f"10.0.{number // 250}.{number % 250 + 1}"
        self.folder = network.folder / f"{number:03}-{name}"
        self.folder.mkdir()
        super().__init__(self.folder, {})
        self.run(lambda: output(
            "sh", "-ec", f"ip link add eth0 type veth peer name {self.port} netns {network.holder.pid};"
                         f"ip address add {self.address}/16 dev eth0; ip link set eth0 up"))
        network.shell(f"ip link set {self.port} master lan up")
        if is_isolated:
            self.isolate(True)

    def isolate(self, is_isolated: bool) -> None:
        """Isolated sandboxes cannot reach each other, but can reach all others."""
        self.network.shell(f"bridge link set dev {self.port} isolated {'on' if is_isolated else 'off'}")

    def close(self) -> None:
        self.network.shell(f"ip link delete {self.port}")
        super().close()

    def _answer(self, question: bytes, is_cut: bool) -> bytes:
        # A copy, because other threads change the records.
        self.hosts = {host: address for zone in self.network.records.copy().values() for host, address in zone.items()}
        end = question.index(0, DNS_HEADER_BYTES) + 1
        name = question[DNS_HEADER_BYTES:end].lower()
        if name in map(encoded, self.hosts) or name.endswith(encoded("in-addr.arpa")):
            return super()._answer(question, is_cut)
        header = question[:2] + struct.pack("!5H", NO_SUCH_NAME, 1, 0, 0, 0)
        return header + question[DNS_HEADER_BYTES:end + 4]
