"""martletctl's configuration file: its format, its precedence, and when the default file applies."""

import pathlib
import subprocess
import textwrap

import pytest
from certificates import Authority
from harness import free_port
from member_tools import tool
from support.unlinted import SECONDS_MAX, Files, TLSMember, mutual

pytestmark = pytest.mark.slow

PATIENT = ["--dial-timeout=60s", "--command-timeout=60s"]
# For commands that must fail, and would try until their deadline.
BRIEF = ["--command-timeout=1s"]


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return Files(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def secure(files):
    with TLSMember("martlet", files, mutual(files), files.alice) as member:
        member.ctl(*PATIENT, "put", "where", "secure")
        yield member


def ctl(home: pathlib.Path, *words: str, limits=PATIENT, **environment: str) -> subprocess.CompletedProcess:
    return subprocess.run([tool("martletctl"), *limits, *words], env={"HOME": str(home), **environment},
                          text=True, capture_output=True, check=False, timeout=SECONDS_MAX + 60)


def where(home: pathlib.Path, *flags: str, **environment: str) -> str:
    done = ctl(home, *flags, "get", "where", "--print-value-only", **environment)
    assert done.returncode == 0, done
    return done.stdout.strip()


def is_rejected(home: pathlib.Path, *flags: str, **environment: str) -> bool:
    return ctl(home, *flags, "get", "where", limits=BRIEF, **environment).returncode == 1


def inline(endpoint: str, authority: str, pair: tuple[str, str]) -> str:
    blocks = {"cacert": authority, "cert": pair[0], "key": pair[1]}
    return f"endpoints:\n  - {endpoint}\n" + "".join(
        f"{name}: |\n{textwrap.indent(pathlib.Path(path).read_text(), '  ')}" for name, path in blocks.items())


def default_file(home: pathlib.Path, text: str, encoding: str = "utf-8") -> pathlib.Path:
    path = home / ".config/martlet/config.yaml"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode(encoding))
    return path


@pytest.fixture
def text(secure, files) -> str:
    return inline(secure.endpoint, files.ca.certificate, files.alice)


def test_the_file_is_found(tmp_path, text):
    path = default_file(tmp_path, text)
    elsewhere = tmp_path / "elsewhere"
    assert where(tmp_path) == "secure"
    assert where(elsewhere, XDG_CONFIG_HOME=str(tmp_path / ".config")) == "secure"
    assert where(elsewhere, f"--config={path}") == "secure"
    assert where(elsewhere, ETCDCTL_CONFIG=str(path)) == "secure"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows(tmp_path, text, encoding):
    default_file(tmp_path, (text + "hex: no\n").replace("\n", "\r\n"), encoding)
    assert where(tmp_path) == "secure"


def test_paths_are_relative_to_the_file(tmp_path, secure, files):
    path = files.ca.folder / "relative.yaml"
    names = [pathlib.Path(name).name for name in (files.ca.certificate, *files.alice)]
    path.write_text("endpoints: {}\ncacert: {}\ncert: {}\nkey: {}\n".format(secure.endpoint, *names))
    assert where(tmp_path, f"--config={path}") == "secure"


def test_flags_and_variables_take_precedence(tmp_path, secure, files):
    stranger = Authority(tmp_path).issue("stranger")
    path = default_file(tmp_path, inline(f"https://127.0.0.1:{free_port()}", files.ca.certificate, stranger) + "write-out: json\n")
    assert where(tmp_path, f"--config={path}", f"--cert={files.alice[0]}", f"--key={files.alice[1]}", "-w=simple",
                 ETCDCTL_ENDPOINTS=secure.endpoint) == "secure"


def test_a_snapshot_comes_from_an_endpoint_that_responds(tmp_path, secure, files):
    endpoints = f"https://127.0.0.1:{free_port()},{secure.endpoint}"
    default_file(tmp_path, inline(endpoints, files.ca.certificate, files.alice))
    assert ctl(tmp_path, "snapshot", "save", f"{tmp_path}/a.db").returncode == 0 and (tmp_path / "a.db").exists()
    assert "not multiple" in ctl(tmp_path, f"--endpoints={endpoints}", "snapshot", "save", f"{tmp_path}/b.db").stderr


def test_the_default_file_leaves_other_connections_alone(tmp_path, text, martlet, secure, files):
    default_file(tmp_path, text + "write-out: json\n")
    assert ctl(tmp_path, f"--endpoints={martlet.endpoint}", "put", "where", "plain").stdout == "OK\n"
    assert where(tmp_path, ETCDCTL_ENDPOINTS=f"http://{martlet.endpoint}") == "plain"
    assert is_rejected(tmp_path, f"--endpoints={secure.endpoint}", f"--cacert={files.ca.certificate}")
    assert is_rejected(tmp_path, f"--endpoints={secure.endpoint}", "--config=")


@pytest.mark.parametrize("version", ["TLS1.2", "TLS1.3"])
def test_https_endpoints_get_the_certificate_only_in_its_cluster(tmp_path, secure, files, version):
    default_file(tmp_path, inline(f"https://127.0.0.1:{free_port()}", files.ca.certificate, files.alice) + "write-out: json\n")
    assert where(tmp_path, f"--endpoints={secure.endpoint}") == "secure"
    # A server that the system trusts, and that would accept the file's certificate.
    public = Authority(tmp_path, "public")
    limit = f"--tls-max-version={version}"
    for flags in ([limit], [limit, *mutual(files)]):
        other = TLSMember("martlet", files, flags, files.alice, certificate=public.issue("server"))
        context = other.context()
        context.load_verify_locations(public.certificate)
        other.context = lambda client=None, context=context: context
        with other:
            endpoints = f"--endpoints={other.endpoint}"
            if flags == [limit]:
                assert where(tmp_path, endpoints, SSL_CERT_FILE=public.certificate) == ""
                assert is_rejected(tmp_path, endpoints)
            else:
                assert is_rejected(tmp_path, endpoints, SSL_CERT_FILE=public.certificate)


@pytest.mark.parametrize(("content", "message"), [
    ("endpoints: a\ncacrt: b\n", 'line 2: "cacrt" is not a global flag of martletctl; did you mean "cacert"?'),
    ("dial-timeout: soon\n", 'line 1: invalid value "soon" for dial-timeout'),
    ("endpoints:\n\t- a\n", "contains tabs"),
    ("endpoints: {a: b}\n", "must be a single value or a list"),
    ("--endpoints=a\n", "expected a YAML mapping"),
    ("cert: a.pem\n", "cert and key must be given together"),
    ("cacert: |\n  -----BEGIN CERTIFICATE-----\n  AAAA\n", "cacert holds no usable certificate"),
])
def test_a_bad_file_is_explained(tmp_path, content, message):
    path = default_file(tmp_path, content)
    for flags in ([], [f"--config={path}"]):
        done = ctl(tmp_path, *flags, "get", "k")
        assert done.returncode == 128 and message in done.stderr and str(path) in done.stderr, done
    assert ctl(tmp_path, "version").returncode == 0


def test_a_missing_file_is_an_error_if_it_was_named(tmp_path):
    done = ctl(tmp_path, f"--config={tmp_path}/none.yaml", "get", "k")
    assert done.returncode == 128 and "none.yaml: No such file" in done.stderr, done
