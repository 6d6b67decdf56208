"""What a new user sees on a terminal: the greeting, the help, and the hints after common mistakes."""

import json
import re
import shlex
import subprocess

import pytest
import terminals
from harness import Member, etcdctl, free_port, martlet_binary
from managed import ManagedCluster, program

pytestmark = pytest.mark.slow


def screen(name, *arguments, until=None, **variables):
    return terminals.run([program(name), *arguments], "err out", until, **variables).terminal.replace("\r", "")


def piped(name, *arguments):
    return subprocess.run([program(name), *arguments], env={}, capture_output=True, text=True, timeout=120, check=False)


@pytest.fixture
def flags(tmp_path):
    url = f"http://127.0.0.1:{free_port()}"
    return [f"--data-dir={tmp_path}/data", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
            f"--listen-peer-urls=http://127.0.0.1:{free_port()}"]


def test_the_greeting_names_the_address_the_data_and_commands_that_work(flags, tmp_path):
    shown = screen("martlet", *flags, until="Ctrl-C")
    assert f"{tmp_path}/data" in shown and flags[1].rpartition("/")[2] in shown and '"level"' not in shown
    with subprocess.Popen([martlet_binary(), *flags], stderr=subprocess.PIPE, text=True) as member:
        try:
            # A pipe gets the log, and nothing else.
            next(line for line in member.stderr if json.loads(line)["msg"] == "ready to serve client requests")
            put, get, status = (piped(*shlex.split(line)).stdout for line in re.findall(r"martletctl .*", shown))
        finally:
            member.kill()
    assert (put, get) == ("OK\n", "greeting\nhello\n") and "1 of 1" in status


@pytest.mark.parametrize(("more", "variables"), [(["--log-level=info"], {}), ([], {"ETCD_LOG_FORMAT": "json"})])
def test_any_setting_of_the_log_replaces_the_greeting(flags, more, variables):
    shown = screen("martlet", *flags, *more, until="ready to serve", **variables)
    assert all("msg" in json.loads(line) for line in shown.splitlines())


@pytest.mark.parametrize("name", ["martlet", "etcd"])
def test_the_line_that_programs_wait_for_is_printed_on_a_terminal(flags, tmp_path, name):
    (tmp_path / name).symlink_to(martlet_binary())
    seen = terminals.run([str(tmp_path / name), *flags], "err out", "ready to serve client requests")
    assert "ready to serve client requests" in seen.terminal
    assert all(line.startswith('{"level"') for line in seen.terminal.splitlines()) == (name == "etcd")


def test_the_help_of_the_server_fits_a_screen():
    overview, whole = piped("martlet", "help").stdout, piped("martlet", "--help").stdout
    assert screen("martlet", "--help") == overview and len(overview.splitlines()) <= 24
    assert whole.startswith(overview) and screen("martlet", "help", "flags") == whole
    common = re.findall(r"^  (--[a-z-]+) ", overview, re.MULTILINE)
    assert len(common) == 10 and all(f"\n  {flag}" in whole.removeprefix(overview) for flag in common)
    assert piped("martlet", "help", "init").stdout == piped("martlet", "init", "--help").stdout != ""


def test_the_server_suggests_a_remedy(martlet, flags):
    assert "--listen-client-urls?" in screen("martlet", "--port", "1234")
    assert "martletctl put" in screen("martlet", "put", "a", "b")
    assert "no help for" in screen("martlet", "help", "tls")
    assert "running already?" in screen("martlet", *flags, f"--listen-peer-urls={martlet.peer_url}")


def test_the_commands_are_grouped_with_keys_first():
    text = piped("martletctl", "--help").stdout
    assert "COMMANDS:\n    Keys\n\tget " in text
    offered = set(re.findall(r"^[a-z-]+", piped("martletctl", "__complete", "").stdout, re.MULTILINE)) - {"help"}
    assert set(re.findall(r"^\t([a-z-]+)", text.partition("COMMANDS:")[2], re.MULTILINE)) == offered


@pytest.mark.parametrize(("words", "hint"), [
    ("set a b", '"put"'), ("delete a", '"del"'), ("--port 2379 get a", "--endpoints HOST:PORT"),
    ("get a --port=2379", "--endpoints HOST:PORT"), ("get a --prefx", "--prefix")])
def test_a_mistake_gets_a_suggestion(words, hint):
    assert screen("martletctl", *words.split()).splitlines()[1:] == [f"Did you mean {hint}?"]


def test_get_mentions_the_prefix_only_on_a_terminal(martlet):
    etcdctl(martlet, "put", "app/a", "1")
    get = ("martletctl", f"--endpoints={martlet.endpoint}", "get")
    assert "1 key begins with it. Add --prefix" in screen(*get, "app/")
    assert screen(*get, "other/") == "" and screen(*get, "app/a") == "app/a\n1\n"
    done = piped(*get, "app/")
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_a_client_at_the_peer_port_is_told_so():
    with Member("martlet") as member:
        for command in ([program("martletctl"), f"--endpoints={member.peer_url}", "get", "a"],
                        ["etcdctl", f"--endpoints={member.peer_url}", "get", "a"],
                        ["curl", "-s", "-XPOST", f"{member.peer_url}/v3/kv/range"],
                        ["curl", "-s", f"{member.peer_url}/v2/keys/a"]):
            assert "peer port" in terminals.run(command, "err out").terminal, command
    with ManagedCluster(1) as cluster:
        assert "peer port" in screen("martletctl", f"--endpoints={cluster.members[0].peer_url}", "get", "a",
                                     HOME=str(cluster.home))
