"""Any etcd can be named by its folder, and receives only flags that its version has."""

import contextlib
import os
import subprocess
import sys

import pytest
from etcd_releases import etcd_name, has_v2_api
from harness import ROOT, Member

pytestmark = pytest.mark.slow

FLAGS = ["--enable-v2", "--experimental-enable-v2v3=/v2", "--experimental-initial-corrupt-check", "--name=experimental-a",
         "--experimental-enable-lease-checkpoint=false", "--experimental-corrupt-check-time=1s"]
NEW_FLAGS = ["--name=experimental-a", "--corrupt-check-time=1s",
             "--feature-gates=InitialCorruptCheck=true,LeaseCheckpoint=false"]


@pytest.mark.parametrize("version, is_old", [("3.5.21", True), ("3.6.0-rc.1", False), ("3.10.2", False)])
def test_the_flags_follow_the_reported_version(tmp_path, version, is_old):
    program = tmp_path / version / "etcd"
    program.parent.mkdir()
    program.write_text(f"#!/bin/sh\necho 'etcd Version: {version}'\necho 'Go Version: go1.26'\n")
    program.chmod(0o755)
    with contextlib.closing(Member("etcd", FLAGS, release=str(program.parent))) as member:
        expected = FLAGS if is_old else NEW_FLAGS
        assert member.command()[0] == str(program) and member.command()[-len(expected):] == expected
        assert is_old or "--enable-v2" not in member.command()
        assert member.predates("3.6") == has_v2_api(member.release) == is_old
        assert etcd_name(member.release) == f"etcd {version}"


def test_a_folder_without_the_server_is_refused(tmp_path):
    done = subprocess.run([sys.executable, "-c", "import harness"], cwd=ROOT / "Tests/crosslang", text=True,
                          env=os.environ | {"MARTLET_ETCD": str(tmp_path)}, capture_output=True, check=False)
    assert done.returncode == 1 and done.stderr.startswith("MARTLET_ETCD must be")
