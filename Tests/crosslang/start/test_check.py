"""`martlet --check`, and starts that are refused before their first change."""

import contextlib
import os
import pathlib
import shutil
import socket
import subprocess

import pytest
from certificates import Authority, openssl
from harness import Member, free_port, martlet_binary
from support import starts
from support.etcd_recovery import data_of
from support.repairs import FLAGS, key_flag, put
from support.status import remedy

pytestmark = pytest.mark.slow

NOBODY = 65534


@pytest.fixture(params=["take-over", "restart"])
def member(request):
    """Runs either server. Its next start is Martlet's."""
    with Member("etcd" if request.param == "take-over" else "martlet", FLAGS.copy(), release="3.5") as member:
        put(member, "k")
        member.action, member.kind = request.param, "martlet"
        yield member


def codes(report: dict) -> list[str]:
    return [error["code"] for error in report["errors"]]


def test_alongside_a_running_server(member, tmp_path):
    report = starts.check(member, "--backend-batch-limit=7")
    assert report["action"] == member.action and "must be stopped first" in str(report["unchecked"])
    assert "--backend-batch-limit" in str(report["warnings"])
    assert "--wal-dir" in str(starts.check(member, f"--wal-dir={tmp_path}")["errors"])
    put(member, "after")


def test_every_reason_is_listed_and_each_leaves_the_directory_unchanged(member, tmp_path):
    member.stop()
    with socket.create_server(("127.0.0.1", free_port())) as other:
        mistakes = [
            [f"--encryption-key-file={tmp_path}/missing"], [f"--audit-log={tmp_path}/missing/audit"],
            [f"--auth-token=jwt,priv-key={tmp_path}/missing,sign-method=RS256"],
            [f"--peer-cert-file={tmp_path}/missing", f"--peer-key-file={tmp_path}/missing"],
            [f"--listen-client-urls=http://127.0.0.1:{other.getsockname()[1]}"]]
        for member.flags in mistakes:
            message = starts.check(member)["errors"][0]["message"]
            assert message.split('"')[0] in starts.refusal(member)
        report = starts.check(member, *(flag for flags in mistakes for flag in flags))
    assert codes(report) == ["files", "files", "files", "certificate", "port"]


def test_a_port_in_two_flags(tmp_path):
    member = Member("martlet", data_dir=str(tmp_path))
    member.flags = [f"--listen-metrics-urls={member.peer_url}"]
    assert codes(starts.check(member)) == ["port"]
    assert "Address already in use" in starts.refusal(member)


@pytest.mark.root
def test_a_user_who_can_only_read(member):
    member.stop()
    program = shutil.copy(martlet_binary(), member.directory)
    member.command = [program, *member.command()[1:]].copy
    os.chmod(member.directory, 0o755)
    assert "Permission denied" in str(starts.check(member, user=NOBODY)["errors"])
    subprocess.run(["chmod", "-R", "a+rX", data_of(member)], check=True)
    report = starts.check(member, user=NOBODY)
    assert report["action"] == member.action and "run the check as that user" in str(report["unchecked"])
    assert "0700" in str(report["warnings"])
    os.chown(data_of(member), NOBODY, NOBODY)
    assert codes(starts.check(member, user=NOBODY)) == ["access"]
    assert "chown" in str(starts.check(member)["warnings"])


@pytest.mark.root
def test_a_disk_without_space_for_a_new_member():
    with contextlib.closing(Member("martlet")) as member:
        data_of(member).mkdir()
        member.command = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs -o size=1m none "$0" && exec "$@"',
                          str(data_of(member)), *member.command()].copy
        assert codes(starts.check(member)) == ["space"]
        assert "1 MiB free" in starts.refusal(member)


def test_a_peer_certificate_that_peers_would_reject(tmp_path):
    authority = Authority(tmp_path)
    authority.key = lambda name: openssl("genrsa", "-out", f"{name}.key", cwd=tmp_path)
    certificate, key = authority.issue("peer", usage="serverAuth,clientAuth\nkeyUsage=keyEncipherment")
    with contextlib.closing(Member("martlet")) as member:
        url = member.peer_url.replace("http", "https")
        member.initial_cluster = f"m1={url}"
        member.flags = [f"--peer-cert-file={certificate}", f"--peer-key-file={key}", f"--listen-peer-urls={url}",
                        f"--initial-advertise-peer-urls={url}", f"--peer-trusted-ca-file={authority.certificate}"]
        assert "would reject" in str(starts.check(member)["warnings"])
        member.initial_cluster += f",m2=https://127.0.0.1:{free_port()}"
        assert codes(starts.check(member)) == ["certificate"]


def test_an_expired_certificate_of_an_unknown_issuer(tmp_path):
    certificate, key = Authority(tmp_path).issue("peer", days=-1)
    report = starts.check(Member("martlet", data_dir=str(tmp_path)), f"--peer-cert-file={certificate}", f"--peer-key-file={key}",
                          f"--peer-trusted-ca-file={Authority(tmp_path, 'other').certificate}")
    assert "is valid only from" in report["warnings"][0] and "lacks the issuer" in report["warnings"][1]


@pytest.mark.parametrize("fault", ["record", "key"])
def test_damage_and_a_wrong_key(fault, tmp_path):
    with Member("martlet", [key_flag(tmp_path / "key")] * (fault == "key")) as member:
        put(member, "k", "needle")
        member.stop()
        key_flag(tmp_path / "key")
        store = data_of(member) / "member/db/store.mdb"
        store.write_bytes(store.read_bytes().replace(b"needle", b"noodle"))
        assert codes(starts.check(member)) == ["damage" if fault == "record" else "data-dir"]
        starts.refusal(member)


def test_variables_a_file_and_the_text_form(tmp_path):
    def run(*words: str, **variables: str) -> tuple[int, str]:
        done = subprocess.run([martlet_binary(), *words], env=variables, capture_output=True, text=True, cwd=tmp_path, check=False)
        return done.returncode, done.stdout
    settings = dict(word[2:].split("=", 1) for word in Member("martlet", data_dir=str(tmp_path)).command()[1:])
    (tmp_path / "file").write_text("".join(f"{name}: {value}\n" for name, value in settings.items()))
    code, text = run("--check", "--config-file=file")
    assert code == 0 and "founds the new, empty cluster" in text
    assert run("--check", **{"ETCD_" + name.upper().replace("-", "_"): value for name, value in settings.items()}) == (0, text)
    code, text = run("--nmae=a", "--check")
    assert code == 1 and "Did you mean --name" in text
    assert list(tmp_path.iterdir()) == [pathlib.Path(tmp_path, "file")]


def test_the_peer_port_is_advertised_to_clients():
    member = Member("martlet")
    member.flags = [f"--advertise-client-urls=http://{member.endpoint},{member.peer_url}"]
    assert "has the peer port" in str(starts.check(member)["warnings"])
    with member:
        assert "has the peer port" in member.whole_log()
        remedy(member, "advertises its peer port", {"Restart": lambda _: (member.stop(), member.flags.clear(), member.start())})
