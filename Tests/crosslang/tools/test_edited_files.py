"""Files that people have edited are read, and keep their content when a command rewrites them."""

import pathlib
import subprocess

import pytest
from certificates import Authority
from cluster_load import eventually
from managed import ManagedCluster, environment, program
from support import mock_bucket
from support.credentials import Files, issue

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def relay():
    with mock_bucket.filled_bucket().serve() as served:
        yield served


@pytest.fixture
def cluster():
    with ManagedCluster(1) as started:
        yield started


@pytest.fixture
def foreign(tmp_path) -> str:
    return pathlib.Path(Authority(tmp_path).certificate).read_text()


@pytest.mark.parametrize("encoding, line", [
    ("utf-8-sig", "{} = {}"), ("utf-16", "{}={}"), ("cp1252", '{} = "{}"  # Jürgen'), ("utf-8", "{}: {} ; old")])
def test_aws_credentials(relay, tmp_path, encoding, line):
    keys = {"aws_access_key_id": mock_bucket.ACCOUNT.key_id, "aws_secret_access_key": mock_bucket.ACCOUNT.secret}
    lines = ["[default]", *(line.format(*pair) for pair in keys.items()), ""]
    (tmp_path / "file").write_bytes("\r\n".join(lines).encode(encoding))
    variables = {"AWS_SHARED_CREDENTIALS_FILE": str(tmp_path / "file"), **dict.fromkeys(map(str.upper, keys), "")}
    assert mock_bucket.get(relay.environment() | variables) == "4"


def test_certificates_from_windows(cluster, foreign, tmp_path):
    files = issue(cluster, "root", tmp_path / "root")
    files.authority.write_bytes(foreign.encode("utf-8-sig") + files.authority.read_text().encode("utf-8-sig"))
    files.key.write_bytes(files.key.read_text().encode("utf-16"))
    cluster.ctl(*files.flags, "get", "k", at=cluster.members[0])


@pytest.mark.parametrize("is_one_file", [False, True])
def test_a_retirement_keeps_other_authorities(cluster, foreign, tmp_path, is_one_file):
    files, member = issue(cluster, "root", tmp_path / "root"), cluster.members[0]
    old, kept = files.authority.read_text(), f"# The company's\n{foreign}"
    identity = files.certificate.read_text() + files.key.read_text()
    files.authority.write_text(identity * is_one_file + kept + old)
    if is_one_file:
        files = Files(*[files.authority] * 3)
    cluster.ctl("authority", "rotate")
    cluster.ctl(*files.flags, "authority", "retire", "--yes", at=member)
    assert kept in files.authority.read_text() and old not in files.authority.read_text()
    cluster.eventually(*files.flags, "get", "k", at=member)


def test_a_new_certificate_keeps_other_authorities(cluster, foreign, tmp_path):
    authority = issue(cluster, "root", tmp_path / "root").authority
    authority.write_text(foreign + authority.read_text())
    cluster.ctl("authority", "rotate", "--retire-now", "--yes")
    issue(cluster, "root", tmp_path / "root", "--force")
    assert authority.read_text() == foreign + cluster.ctl("authority", "certificate").stdout


def test_the_administrators_file_keeps_additions(cluster, foreign):
    file, data = cluster.admin_config, cluster.members[0].data
    indented = "".join(f"  {line}\n" for line in foreign.splitlines())
    additions = ["# Production\n", indented, "# Slow link\ndial-timeout: 9s  # measured\n"]
    cluster.members[0].stop()
    before = additions[0] + file.read_text().replace("cacert: |\n", f"cacert: |\n{indented}") + additions[2]
    file.write_bytes(before.replace("\n", "\r\n").encode("utf-8-sig"))
    subprocess.run([program("martlet"), "admin-config", f"--data-dir={data}", f"--admin-config={file}"], check=True)
    assert file.read_text("utf-8-sig") != before
    cluster.members[0].start()
    cluster.ctl("authority", "rotate", "--retire-now", "--yes")
    assert [file.read_text().count(each) for each in [*additions, "Keep this file secret"]] == [1] * 4
    cluster.eventually("get", "k")


def test_saved_settings_keep_comments(cluster):
    member = cluster.members[0]
    member.stop()
    file, addition = member.data / "settings", "# For the importer\n--max-txn-ops=500\n"
    file.write_text(file.read_text() + addition)
    member.flags.append("--bcrypt-cost=5")
    member.start()
    eventually("the new file", lambda: "--bcrypt-cost=5" in file.read_text())
    assert addition in file.read_text()


def test_a_member_with_data_needs_no_token(cluster):
    member = cluster.join("b")
    server, join, _, *flags = member.command()
    for words in (["<your", "token>"], [""], []):
        member.stop()
        member.start(command=[server, join, *words, *flags])
    assert cluster.roles() == [("a", "voter"), ("b", "voter")]


def test_an_unusable_home_names_the_flag():
    with ManagedCluster(0) as cluster:
        member = cluster.member("a")
        member.home = pathlib.Path("/dev/null")
        assert "--admin-config" in member.fails()
        assert not member.data.exists()


def test_an_unusable_temporary_directory_names_the_setting(relay, cluster):
    missing = {"TMPDIR": str(cluster.home / "missing")}
    assert "--temp-dir" in mock_bucket.get(relay.environment() | missing)
    cluster.ctl("put", "k", "v")
    for words in (["edit", "k"], ["import", "-"]):
        done = subprocess.run([program("martletctl"), *words], input="{}", env=environment(cluster.home) | missing,
                              capture_output=True, text=True, timeout=60, check=False)
        assert "with TMPDIR" in done.stderr
