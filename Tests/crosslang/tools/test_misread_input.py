"""Input that etcd or etcdctl takes for something else gives what the user meant, or an error."""

import json
import os
import pathlib
import pty
import subprocess
import urllib.error
import urllib.request

import pytest
from harness import Member
from managed import ManagedCluster
from member_tools import fail, martletctl, succeed, tool

pytestmark = pytest.mark.slow


@pytest.fixture
def member():
    with Member("martlet") as running:
        for key in ("cache", "config", "tmp"):
            succeed(running, "put", key, "v")
        yield running


def command(member, *words):
    return [tool("martletctl"), f"--endpoints={member.endpoint}", "--command-timeout=60s", *words]


def keys(member):
    return succeed(member, "get", "", "--prefix", "--keys-only").stdout.split()


def typed(member, *words):
    """Runs martletctl with a terminal as its input and output."""
    ours, theirs = pty.openpty()
    try:
        return subprocess.run(command(member, *words), stdin=theirs, stdout=theirs, stderr=subprocess.PIPE, text=True,
                              timeout=120, check=False)
    finally:
        os.close(ours)
        os.close(theirs)


def test_no_argument_is_ignored(member):
    succeed(member, "role", "add", "r")
    for words in ("put greeting hello world", "get a b c", "role grant-permission r read a b c", "role revoke-permission r a b c"):
        assert fail(member, "in quotes", *words.split()).returncode == 128
    fail(member, "must follow the separator --", "watch", "key", "echo", "changed")
    done = subprocess.run(command(member, "txn"), input="\nput a 1\nput greeting hello world\n\n\n", capture_output=True,
                          text=True, timeout=120, check=False)
    assert done.returncode != 0 and "in quotes" in done.stderr
    assert keys(member) == ["cache", "config", "tmp"]


def test_on_a_terminal_a_range_needs_its_flag(member):
    done = typed(member, "del", "cache", "tmp")
    assert done.returncode == 128 and "--range" in done.stderr
    assert keys(member) == ["cache", "config", "tmp"]
    assert typed(member, "del", "cache", "tmp", "--range").stderr == ""
    assert keys(member) == ["tmp"]
    assert typed(member, "del", "tmp").returncode == 0


def test_a_script_deletes_a_range_after_a_warning(member):
    assert 'Keys between "cache" and "tmp" will be deleted' in martletctl(member, "del", "cache", "tmp").stderr
    assert keys(member) == ["tmp"]


def test_the_program_of_a_watch_gets_the_revision_of_its_event(member):
    succeed(member, "del", "cache")
    succeed(member, "put", "other", "v")
    script = "echo revision $ETCD_WATCH_REVISION >&2; [ $ETCD_WATCH_EVENT_TYPE = '\"PUT\"' ]"
    done = martletctl(member, "watch", "c", "--prefix", "--rev=1", "--", "sh", "-c", script, check=False)
    assert done.stderr.splitlines()[:3] == ["revision 2", "revision 3", "revision 5"]


def test_a_dash_is_the_standard_output(member, tmp_path):
    def output(*words):
        return subprocess.run(command(member, *words), cwd=tmp_path, capture_output=True, timeout=120, check=True).stdout

    assert [entry["key"] for entry in json.loads(output("export", "--output", "-"))] == ["cache", "config", "tmp"]
    assert "not printed on a terminal" in typed(member, "snapshot", "save", "-").stderr
    snapshot = tmp_path / "piped.db"
    snapshot.write_bytes(output("snapshot", "save", "-"))
    assert json.loads(output("snapshot", "status", snapshot, "-w", "json"))["revision"] == 4
    done = subprocess.run([tool("martletutl"), "snapshot", "save", "-", f"--snapshot={snapshot}"], cwd=tmp_path,
                          capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode != 0 and "needs a file" in done.stderr
    assert list(tmp_path.iterdir()) == [snapshot]


def test_no_secret_is_written_to_a_file_named_dash():
    with ManagedCluster(1) as cluster:
        for words in ("authority recovery-key -", "user certificate root --output-config -"):
            assert " a file, and " in cluster.ctl(*words.split(), check=False).stderr
        assert not pathlib.Path(cluster.home, "-").exists()


@pytest.mark.parametrize(("result", "message"), [("not_equal", "NOT_EQUAL"), (9, "invalid result")])
def test_a_misspelled_comparison_in_json_deletes_nothing(member, result, message):
    key = "dG1w"
    request = {"compare": [{"key": key, "target": "VALUE", "result": result, "value": "dg=="}],
               "success": [{"request_delete_range": {"key": key}}]}
    with pytest.raises(urllib.error.HTTPError) as raised:
        urllib.request.urlopen(f"http://{member.endpoint}/v3/kv/txn", json.dumps(request).encode(), timeout=60)
    assert raised.value.code == 400 and message in json.load(raised.value)["message"]
    assert "tmp" in keys(member)
