"""The commands that `lock` and `watch` run: their end, their status and their environment."""

import contextlib
import os
import pathlib
import signal
import subprocess
from collections.abc import Iterator

import pytest
from cluster_load import eventually
from harness import Member
from member_tools import martletctl, succeed, tool

pytestmark = pytest.mark.slow

# A script whose program takes its time to stop: it logs the signal, and ends when the file `go` exists.
SCRIPT = """
setsid sh -c 'echo $$ > daemon; exec sleep 600' > /dev/null 2>&1 &
sh -c 'trap "echo stopping >> log" TERM; echo started >> log; until [ -e go ]; do sleep 0.05; done; echo ended >> log'
echo continued >> log
"""


@pytest.fixture
def member() -> Iterator[Member]:
    with Member("martlet") as running:
        yield running


def command(member: Member, *words: str) -> list[str]:
    return [tool("martletctl"), f"--endpoints={member.endpoint}", *words]


def wait_for_lines(path: pathlib.Path, *lines: str) -> None:
    eventually(f"{lines} in the log", lambda: path.read_text().split() == list(lines))


@contextlib.contextmanager
def running_script(member: Member, folder: pathlib.Path, prologue: str = "") -> Iterator[tuple[subprocess.Popen, int]]:
    """Yields martletctl, and the process ID of a daemon that the script has started."""
    with subprocess.Popen(command(member, "lock", "job", "--ttl=60", "--", "sh", "-c", prologue + SCRIPT), cwd=folder,
                          stderr=subprocess.PIPE, text=True) as process:
        wait_for_lines(folder / "log", "started")
        daemon = int(eventually("the daemon", (folder / "daemon").read_text))
        try:
            yield process, daemon
        finally:
            (folder / "go").touch()
            os.kill(daemon, signal.SIGKILL)


def lock_key(member: Member) -> str:
    return succeed(member, "get", "job/", "--prefix", "--keys-only").stdout.strip()


def test_after_sigterm_the_lock_is_held_until_the_scripts_program_has_ended(member, tmp_path):
    with running_script(member, tmp_path) as (process, daemon):
        process.terminate()
        wait_for_lines(tmp_path / "log", "started", "stopping")
        assert lock_key(member) and process.poll() is None
        (tmp_path / "go").touch()
        assert process.wait(60) == 128 + signal.SIGTERM
        wait_for_lines(tmp_path / "log", "started", "stopping", "ended")
        assert not lock_key(member)
        assert pathlib.Path(f"/proc/{daemon}/cmdline").read_bytes()


@pytest.mark.parametrize(("loss", "prologue"), [("lease", ""), ("key", ""), ("lease", "trap 'exit 0' TERM")])
def test_a_lost_lock_stops_its_command(member, tmp_path, loss, prologue):
    with running_script(member, tmp_path, prologue) as (process, _):
        key = lock_key(member)
        succeed(member, *(["del", key] if loss == "key" else ["lease", "revoke", key.removeprefix("job/")]))
        wait_for_lines(tmp_path / "log", "started", "stopping")
        (tmp_path / "go").touch()
        assert process.wait(60) == 1
        assert "lease" in process.stderr.read()


def test_a_command_that_succeeds_may_leave_a_process_behind(member, tmp_path):
    script = f"cd {tmp_path}; (until [ -e go ]; do sleep 0.05; done; echo survived > log) > /dev/null 2>&1 &"
    martletctl(member, "lock", "job", "--", "sh", "-c", script)
    (tmp_path / "go").touch()
    wait_for_lines(tmp_path / "log", "survived")


@pytest.mark.parametrize("words", [["lock", "job"], ["watch", "key", "--rev=1"]])
def test_a_failure_is_reported_although_sigchld_is_ignored(member, words):
    succeed(member, "put", "key", "value")
    done = subprocess.run(["bash", "-c", "trap '' CHLD; exec \"$@\"", "-", *command(member, *words, "--", "false")],
                          capture_output=True, timeout=60, check=False)
    assert done.returncode == 1


def test_a_nested_lock_replaces_the_variables(member):
    lines = martletctl(member, "lock", "outer", "--", *command(member, "lock", "inner", "--", "env")).stdout.split()
    assert [line.split("/")[0] for line in lines if line.startswith("ETCD_LOCK_KEY=")] == ["ETCD_LOCK_KEY=inner"]


def test_the_command_of_a_watch_has_no_input(member):
    succeed(member, "put", "key", "value")
    done = subprocess.run(command(member, "watch", "key", "--rev=1", "--", "sh", "-c", "cat; false"),
                          input="input", capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout == "PUT\nkey\nvalue\n"


def test_a_candidate_has_the_given_ttl(member):
    with subprocess.Popen(command(member, "elect", "job", "me", "--ttl=2m"), stdout=subprocess.PIPE, text=True) as process:
        try:
            lease = process.stdout.readline().strip().removeprefix("job/")
            assert "granted with TTL(120s)" in succeed(member, "lease", "timetolive", lease).stdout
        finally:
            process.kill()


# Neither the script nor its program reacts to SIGTERM or SIGHUP. Both keep the lock on the file `running` until they end.
STUBBORN = "trap '' TERM HUP; exec 9> running; flock 9; echo started > log; sleep 600; :"


@pytest.mark.parametrize("ending", ["SIGKILL", "SIGSTOP", "killall", "SIGHUP to the group", "loss"])
def test_a_stubborn_command_ends_with_its_lock(member, tmp_path, ending):
    # Below nohup, martletctl would inherit that SIGHUP is ignored.
    words = ["env", "--default-signal=HUP", *command(member, "lock", "job", "--ttl=10", "--", "sh", "-c", STUBBORN)]
    with subprocess.Popen(words, cwd=tmp_path, start_new_session=True) as process:
        try:
            wait_for_lines(tmp_path / "log", "started")
            if ending == "loss":
                succeed(member, "del", lock_key(member))
                assert process.wait(60) == 1
            elif ending == "killall":
                subprocess.run(["pkill", "-KILL", "--session", str(process.pid), "--exact", "martletctl"], check=True)
            elif ending == "SIGHUP to the group":
                os.killpg(process.pid, signal.SIGHUP)
            else:
                process.send_signal(signal.Signals[ending])
            # The next holder begins when the lease expires. Only a stall of the guard may delay the end beyond that.
            martletctl(member, "lock", "job", "--", "flock", "--wait=2", str(tmp_path / "running"), "true")
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def test_the_end_of_the_command_sends_no_signal_to_its_caller(member):
    """A process group with a stopped process gets SIGHUP when it becomes an orphan, as that of a service or a cron job is."""
    script = 'sleep 60 & kill -STOP $!; until grep -q "^State:.T" /proc/$!/status; do :; done; "$@"; grep ^State /proc/$!/status; kill -9 $!'
    words = ["env", "--default-signal=HUP", "sh", "-c", script, "sh", *command(member, "lock", "job", "--", "sleep", "0.2")]
    assert "stopped" in subprocess.run(words, start_new_session=True, capture_output=True, text=True, check=True).stdout


def test_a_command_is_ended_when_its_lease_is_not_renewed(member, tmp_path):
    words = command(member, "lock", "job", "--ttl=10", "--", "sh", "-c", "trap 'echo stopping >> log; exit 0' TERM; "
                    "echo started > log; sleep 600 & wait")
    with subprocess.Popen(words, cwd=tmp_path, stderr=subprocess.PIPE, text=True) as process:
        wait_for_lines(tmp_path / "log", "started")
        member.kill()
        assert process.wait(60) == 1 and "lease" in process.stderr.read()
        wait_for_lines(tmp_path / "log", "started", "stopping")


def test_a_command_outlasts_the_ttl_of_its_lock(member):
    martletctl(member, "lock", "job", "--ttl=8", "--", "sleep", "9")


@pytest.mark.parametrize("words", [["lock", "job"], ["watch", "key", "--rev=1"]])
def test_a_command_gets_only_the_descriptors_of_the_caller(member, words):
    succeed(member, "put", "key", "value")
    listing = command(member, *words, "--", "sh", "-c", "ls /proc/$$/fd; false")
    done = subprocess.run(["bash", "-c", 'exec "$@" 7< /dev/null', "-", *listing], capture_output=True, text=True, timeout=60,
                          check=False)
    assert [word for word in done.stdout.split() if word.isdigit()] == ["0", "1", "2", "7"]
