"""Files as people's editors and Windows save them: the same as a clean one, or a message that names the
cause. Certificates are in test_certificate_matrix.py."""

import json
import os
import subprocess
import tempfile

import pytest

from harness import Member, etcdctl, martlet_binary
from test_etcd_settings import file_member

SECONDS = 60


def forms(text: str) -> dict[str, bytes]:
    """The same text as different programs save it."""
    lines = text.splitlines()
    return {
        "clean": text.encode(),
        "byte order mark": text.encode("utf-8-sig"),
        "UTF-16 with a mark": text.encode("utf-16"),
        "UTF-16, the other way round": b"\xfe\xff" + text.encode("utf-16-be"),
        "line ends of Windows": text.replace("\n", "\r\n").encode(),
        "all that Windows does": text.replace("\n", "\r\n").encode("utf-16"),
        "white space at the ends of lines": "".join(f"{line} \t \n" for line in lines).encode(),
    }


def run(command: list[str], given: bytes = b"", **environment) -> subprocess.CompletedProcess:
    """Runs a program to its end, in a folder of its own."""
    clean = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
    with tempfile.TemporaryDirectory(prefix="martlet-test-files-") as folder:
        return subprocess.run(command, input=given, capture_output=True, timeout=SECONDS,
                              env={**clean, **environment}, cwd=folder)


# Configuration


def refusal(path) -> str:
    """What is said of a file whose last value is wrong: all before it was read then."""
    done = run([martlet_binary(), f"--config-file={path}"])
    assert done.returncode == 1, done
    return done.stderr.decode().replace(str(path), "FILE")


def test_configuration_files_of_all_forms(tmp_path):
    text = ("# für alle\n\nname: größe\nclient-transport-security:\n  auto-tls: false\n\n"
            "log-outputs: [stderr]\nlog-format: schön\n")
    said = {}
    for form, content in forms(text).items():
        path = tmp_path / "etcd.yaml"
        path.write_bytes(content)
        said[form] = refusal(path)
    clean = 'FILE, line 8: log-format: expected json or console, found "schön"'
    assert [form for form, line in said.items() if clean not in line] == [], said


def test_a_member_runs_by_a_file_of_windows(tmp_path):
    path = tmp_path / "etcd.yaml"
    member = file_member(path, "max-txn-ops: 1\nauto-compaction-retention: \"1\"\n")
    path.write_bytes(path.read_text().replace("\n", "\r\n").encode("utf-16"))
    with member:
        two = etcdctl(member, "txn", stdin="\nput a 1\nput b 1\n\n\n\n", check=False)
        assert "too many operations" in two.stderr


@pytest.mark.parametrize("content, cause", [
    ("client-transport-security:\n\tauto-tls: false\n", "line 2 is indented with a tab"),
    ("client-transport-security:\n  auto-tls: false\n\u00a0 cert-file: x\n", "line 3: \u00a0 cert-file: U+00A0"),
    ("name: a\n \u00a0data-dir: b\n", "line 2 contains a no-break space"),
    ("name: \u201cinfra0\u201d\n", "\u201c (U+201C) is not an ASCII quotation mark"),
    ("snapshot-count: \u20135\n", "\u2013 (U+2013) is not a hyphen"),
    ("name: a\n# gr\u00f6\u00dfe\n".encode("latin-1"), "line 2 is not UTF-8"),
    ("name: a\n".encode("utf-16")[:-1], "invalid UTF-16"),
    ("name: a\n".encode("utf-16-le"), "UTF-16 without a byte order mark"),
])
def test_the_cause_is_named(content, cause, tmp_path):
    path = tmp_path / "etcd.yaml"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    assert cause in refusal(path)


def test_variables_with_the_ends_of_lines_left_on():
    """As programs hand them over that read a file of Windows, or one with quotation marks, by lines."""
    for name, text in (("ETCD_LOG_FORMAT", "x\r"), ("ETCD_LOG_FORMAT", " x "),
                       ("ETCD_LOG_FORMAT", '"x"'), ("\ufeffETCD_LOG_FORMAT", "x\r\n")):
        done = run([martlet_binary()], **{name: text})
        assert b'ETCD_LOG_FORMAT: expected json or console, found "x"' in done.stderr, (name, text)


def test_the_tools_variables_with_the_ends_of_lines_left_on(martlet):
    program = os.path.join(os.path.dirname(martlet_binary()), "martletctl")
    done = run([program, "put", "a", "b"], ETCDCTL_ENDPOINTS=f"127.0.0.1:1, {martlet.endpoint}\r",
               ETCDCTL_DIAL_TIMEOUT="2s\r")
    assert done.stdout == b"OK\n", done


@pytest.mark.parametrize("words", [
    ["\u2013name=a"], ["\u2014name", "a"], ["gateway", "start", "\u2013endpoints=a:1"]])
def test_dashes_of_word_processors(words):
    """On a command line as in a document."""
    done = run([martlet_binary(), *words])
    assert done.returncode == 1
    assert "is not a hyphen: use -" in done.stderr.decode()


# Scripts and requests


TXN = 'value("a") = "größe"\n\nput b "1 2"\nget a\n\nput a größe\n\n'


def txn(member: Member, script: bytes) -> subprocess.CompletedProcess:
    program = os.path.join(os.path.dirname(martlet_binary()), "martletctl")
    return run([program, f"--endpoints={member.endpoint}", "txn"], script)


def test_txn_scripts_of_all_forms(martlet):
    for form, script in forms(TXN).items():
        etcdctl(martlet, "del", "a", "c")
        assert txn(martlet, script).stdout.decode() == "FAILURE\n\nOK\n", form
        assert txn(martlet, script).stdout.decode() == "SUCCESS\n\nOK\n\na\ngröße\n", form
        assert etcdctl(martlet, "get", "b", "--print-value-only").stdout == "1 2\n"


@pytest.mark.parametrize("old, new, cause", [
    ('value("a")', "value(\u201ca\u201d)", "U+201C"), ('"größe"', "\u201cgröße\u201d", "U+201C"),
    ('"1 2"', "\u201e1 2\u201c", "U+201E"), ("get a", "get a \u2013prefix", "U+2013"),
])
def test_txn_scripts_out_of_documents(martlet, old, new, cause):
    """Nothing is written by a script with marks that mean nothing."""
    etcdctl(martlet, "del", "b")
    done = txn(martlet, TXN.replace(old, new, 1).encode())
    assert done.returncode == 3 and cause in done.stderr.decode(), done
    assert etcdctl(martlet, "get", "b").stdout == ""


def test_a_txn_script_without_its_last_line(martlet):
    """It may be cut off, so nothing is done, as by etcdctl."""
    done = txn(martlet, TXN.removesuffix("\n").encode())
    assert done.returncode == 3 and "end each part with an empty line" in done.stderr.decode()


def test_values_are_stored_as_they_are(martlet):
    program = os.path.join(os.path.dirname(martlet_binary()), "martletctl")
    for content in forms("größe\n").values():
        run([program, f"--endpoints={martlet.endpoint}", "put", "bytes"], content)
        done = run([program, f"--endpoints={martlet.endpoint}", "get", "bytes", "--print-value-only"])
        assert done.stdout == content + b"\n"


def post(member: Member, body: bytes) -> tuple[int, dict]:
    done = run(["curl", "-s", "-w", "\n%{http_code}", "--data-binary", "@-",
                f"http://{member.endpoint}/v3/kv/put"], body)
    answer, status = done.stdout.decode().rsplit("\n", 1)
    return int(status), json.loads(answer)


def test_requests_in_json(martlet):
    request = '{\n\t"key": "YQ==",\n\t"value": "Yg=="\n}\n'
    for form, body in forms(request).items():
        status, answer = post(martlet, body)
        if "UTF-16" in form or form == "all that Windows does":
            assert status == 400 and "send it in UTF-8" in answer["message"], (form, answer)
        else:
            assert status == 200 and "revision" in answer["header"], (form, answer)
    status, answer = post(martlet, request.replace('"key"', "\u201ckey\u201d").encode())
    assert status == 400 and "U+201C" in answer["message"], answer
