"""One managed member whose machine changes: its address, host name, interfaces or directories."""

import re
import shlex

import pytest
from cluster_load import eventually
from support.machines import Switch
from support.wrong_clock import DAY, ahead_by

pytestmark = pytest.mark.root


@pytest.fixture
def switch(tmp_path):
    with Switch(tmp_path) as made:
        yield made


def founder(switch, *flags):
    machine = switch.machine("a", "10.1.0.1/24")
    machine.start("init", *flags)
    machine.ctl("put k v")
    machine.stop()
    return machine


def follow_advice(machine, message):
    """Restarts the member with the command in the message, and expects its data."""
    command = re.search(r"`martlet (--data-dir [^`]*)`", message)
    assert command, message
    machine.start(*shlex.split(command[1]))
    assert machine.ctl("get k --print-value-only") == "v"


def test_a_detected_address_follows_the_machine(switch):
    machine = founder(switch)
    for number, arguments in ((2, ["init"]), (3, ["--data-dir=a.etcd"])):
        machine.renumber(f"10.1.0.{number}/24")
        machine.start(*arguments)
        assert f"the member moves to 10.1.0.{number}" in machine.log()
        machine.wait_for_members({"a": f"10.1.0.{number}"})
        machine.stop()
    # Another order of the addresses is no reason to move.
    machine.renumber("10.7.0.1/24", "10.1.0.3/24")
    machine.start("init")
    assert "serves at https://10.1.0.3:2379" in machine.log()
    assert machine.ctl("get k --print-value-only") == "v"


def test_a_member_that_starts_before_the_network_stays_off_a_bridge_of_containers(switch):
    machine = founder(switch)
    machine.renumber()
    machine.shell("ip link add name docker0 type veth peer name guest; ip link set guest up; "
                  "ip link set docker0 up; ip address add 172.17.0.1/16 dev docker0")
    eventually("the link", lambda: "state UP" in machine.run("ip link show docker0").stdout)
    machine.start("init")
    assert "serves at https://10.1.0.1:2379" in machine.log()
    machine.renumber("10.1.0.1/24")
    machine.wait_for_members({"a": "10.1.0.1"})


def test_a_given_address_is_kept_with_a_warning(switch):
    machine = founder(switch, "--address=10.1.0.1")
    machine.renumber("10.1.0.2/24")
    machine.start("init")
    remedy = re.search(r"10.1.0.1 is not an address of this machine.*restart with (--address [\d.]+)", machine.log())
    assert remedy, machine.log()
    machine.stop()
    machine.start("init", *remedy[1].split())
    machine.wait_for_members({"a": "10.1.0.2"})


def test_a_renamed_host_finds_its_directory(switch):
    machine = founder(switch)
    machine.shell("hostname renamed")
    config = machine.home / ".config/martlet/config.yaml"
    # Without the administrator's file, nothing else stands in the way of an empty cluster.
    config.rename(machine.home / "away")
    message = machine.fails("init")
    (machine.home / "away").rename(config)
    assert str(machine.home / "a.etcd") in machine.fails("init", "--name=renamed")
    assert not (machine.home / "renamed.etcd").exists()
    follow_advice(machine, message)


def test_other_working_data_and_home_directories(switch, tmp_path):
    machine = founder(switch)
    machine.working_directory = tmp_path
    follow_advice(machine, machine.fails("init"))
    machine.stop()
    (machine.home / "a.etcd").rename(tmp_path / "moved")
    assert f"had a member in {machine.home}/a.etcd" in machine.fails("init")
    machine.home = tmp_path / "new-home"
    machine.start("init", "--data-dir=moved")
    assert machine.ctl("get k --print-value-only") == "v"
    machine.stop()
    (machine.home / ".config/martlet/config.yaml").write_text("unrelated")
    machine.start()
    assert "is not overwritten" in machine.log()


@pytest.mark.parametrize("flags", [(), ("--address=six.test",)])
def test_a_host_with_only_ipv6(switch, flags):
    first, second = switch.machine("a", "fd00:1::1/64"), switch.machine("b", "fd00:1::2/64")
    for machine in (first, second):
        machine.hosts.write_text("127.0.0.1 localhost\nfd00:1::1 six.test\n")
    first.start("init", *flags)
    second.start("join", first.ctl("member invite"))
    first.wait_for_members({"a": "six.test" if flags else "[fd00:1::1]", "b": "[fd00:1::2]"})


@pytest.mark.exhaustive
def test_machines_with_the_same_first_address(switch):
    first, second = switch.machine("a", "10.1.0.1/24"), switch.machine("b", "10.1.0.2/24")
    for machine in (first, second):
        machine.shell("ip link add name nat type veth peer name host; ip link set host up; ip link set nat up; "
                      "ip address add 10.0.2.15/24 dev nat; ip route add default via 10.0.2.2")
    first.start("init")
    summary = first.log()
    message = second.fails("join", first.ctl("member invite"))
    assert "leads to this machine itself" in message and "--address" in message and "http://" not in message
    assert "also has 10.1.0.1" in summary
    first.stop()
    first.start("init", "--address=10.1.0.1")
    second.start("join", first.ctl("member invite"))
    first.wait_for_members({"a": "10.1.0.1", "b": "10.1.0.2"})


def test_a_member_that_was_off_until_its_certificates_expired(switch):
    first, second = switch.machine("a", "10.1.0.1/24"), switch.machine("b", "10.1.0.2/24")
    # The administrator's certificate, which lasts a year, expires too.
    enter = first.enter
    first.enter = [*enter, *ahead_by(-800 * DAY)]
    first.start("init")
    first.stop()
    first.enter = enter
    first.start("--data-dir=a.etcd")
    second.start("join", first.ctl("member invite"))
    first.wait_for_members({"a": "10.1.0.1", "b": "10.1.0.2"})
