"""Tests of Tests/crosslang for which a machine of their own has more: root's limits, sshd, netem."""

import pathlib

import pytest

from inside import BIN, run
from harness import martlet_binary


@pytest.fixture(scope="module", autouse=True)
def programs(machine):
    """The package, and the checker of histories beside its programs."""
    machine.run("apt-get update -q && apt-get install -q -y --no-install-recommends ./martlet.deb")
    machine.send(pathlib.Path(martlet_binary()).parent / "martlet-sim", f"{BIN}/martlet-sim")
    machine.run(f"chmod +x {BIN}/martlet-sim")


@pytest.mark.parametrize("count", [10_000, 25_000])
def test_a_gateway_carries(machine, count):
    # All go to one endpoint, and from half of the usual ports on the system looks long for a free one.
    machine.run("sysctl -q net.ipv4.ip_local_port_range='1024 65535'")
    run(machine, "test_tcp_gateway.py -k many", MARTLET_CONNECTIONS=count)


def test_files_run_out(machine):
    run(machine, "test_open_files.py")


def test_ssh_tunnels(machine):
    run(machine, "test_ssh_tunnel.py")


def test_netem(machine):
    machine.run("modprobe sch_netem && modprobe tun")
    run(machine, "test_cluster_network.py -k kernel")
