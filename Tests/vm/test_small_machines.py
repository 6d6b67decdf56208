"""Memory limits with Debian 12's defaults: version 2 of cgroups, and transparent huge pages for every process."""

import re
import shlex

import pytest
from inside import run
from machine import Machine

MIB = 1 << 20
# The top cgroup of a container has the container's processes.
CONTAINER = ("systemd-run --quiet --scope --property=Delegate=yes unshare --cgroup --mount sh -c "
             + shlex.quote('umount /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && exec "$@"') + " sh")


@pytest.fixture(scope="module", autouse=True)
def programs(machine):
    assert machine.output("stat --file-system --format=%T /sys/fs/cgroup") == "cgroup2fs"
    assert "[always]" in machine.output("cat /sys/kernel/mm/transparent_hugepage/enabled")
    machine.run("apt-get install -q -y --no-install-recommends ./martlet.deb")


def wait_for_limit(machine: Machine, limit_bytes: int) -> None:
    machine.eventually(f"(martletctl status -w json || true) | grep -E '\"limit_bytes\": ?{limit_bytes}'", 120)


def test_the_service_has_no_huge_pages_and_follows_its_unit(machine):
    machine.run("systemctl set-property --runtime martlet MemoryMax=1G && systemctl start martlet")
    pid = machine.output("systemctl show --property=MainPID --value martlet")
    wait_for_limit(machine, 1024 * MIB)
    machine.run("martletctl put kept yes && systemctl set-property --runtime martlet MemoryMax=128M")
    machine.eventually("journalctl --unit=martlet | grep 'restarting with smaller buffers'", 120)
    wait_for_limit(machine, 128 * MIB)
    assert machine.eventually("martletctl get --print-value-only kept") == "yes"
    sizes = dict(re.findall(r"^(\w+): +(\d+) kB", machine.output(f"cat /proc/{pid}/smaps_rollup"), re.MULTILINE))
    print("anonymous KiB:", sizes["Anonymous"], "in huge pages:", sizes["AnonHugePages"])
    assert sizes["AnonHugePages"] == "0"
    machine.run("systemctl stop martlet")


@pytest.mark.parametrize("prefix", ["", CONTAINER], ids=["machine", "container"])
def test_the_tests_make_their_cgroups(machine, prefix):
    run(machine, "machines/test_cpu_limit.py", prefix)
    run(machine, "machines/test_finding_limits.py -k 'mem_total or falls_and_rises'", prefix)


@pytest.mark.parametrize("mebibytes", [128, 256])
def test_a_full_member_has_its_capacity(machine, mebibytes):
    run(machine, f"machines/test_data_memory.py -k 'full_members_recover and single-{mebibytes}'")
