"""The migration guide's commands for systemd, on a unit like that of Debian's etcd."""

import pathlib

from guide_blocks import section_blocks
from harness import ROOT, etcd_program

UNIT = """[Service]
Type=notify
Restart=always
User=nobody
StateDirectory=etcd
Environment=ETCD_DATA_DIR=/var/lib/etcd/default
ExecStart=/opt/etcd $DAEMON_ARGS
"""


def test_the_unit_of_etcd_runs_martlet(machine):
    machine.send(pathlib.Path(etcd_program("etcd", "3.5")), "/opt/etcd")
    machine.run("apt-get install -q -y --no-install-recommends ./martlet.deb && ln -s /usr/bin/martlet /usr/local/bin")
    machine.run(f"chmod 755 /opt/etcd && echo '{UNIT}' > /etc/systemd/system/etcd.service && systemctl start etcd")
    machine.eventually("martletctl put kept yes")
    machine.run(section_blocks(ROOT / "Sources/Guides/migrating.md", "systemd")[0].text)
    assert "Martlet" in machine.eventually("martletctl status")
    assert machine.output("martletctl get kept --print-value-only") == "yes"
    machine.run("systemctl stop etcd")
