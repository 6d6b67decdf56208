"""Backups in S3, through the programs, against a server that checks signatures."""

import base64
import json
import os
import random
import signal
import subprocess
import urllib.request
from typing import NamedTuple

import backups
import pytest
import s3_servers as faults
from certificates import Authority
from cluster_load import eventually
from harness import Member
from member_tools import succeed, tool
from s3_servers import BUCKET, SERVER, Relay, S3Member, S3Server, s3_server
from support.status import remedy

pytestmark = pytest.mark.tools

# Each of these characters has its own rule in a signature, a listing or XML.
PREFIX = "a b+c/é&<=~*"
PAGE_KEYS = 2
# Garage responds to both with AccessDenied, and explains that in its message.
WRONG_SECRET = "Invalid signature" if SERVER == "garage" else "the secret key is wrong"
WRONG_ID = "No such key" if SERVER == "garage" else "does not know the access key ID"


class Uploaded(NamedTuple):
    url: str
    revision: int
    hash: int
    # The relay that the member used, and its faults.
    relay: Relay
    rules: list[faults.Rule]


@pytest.fixture(scope="module")
def s3():
    with s3_server(PAGE_KEYS) as server:
        yield server


@pytest.fixture
def relay(s3):
    with Relay(s3) as running:
        yield running


def put(member: Member, key: str, value: bytes = b"value") -> int:
    """Returns the revision."""
    fields = {"key": key.encode(), "value": value}
    body = json.dumps({name: base64.b64encode(data).decode() for name, data in fields.items()})

    def attempt() -> int:
        url = f"http://{member.endpoint}/v3/kv/put"
        with urllib.request.urlopen(url, body.encode(), timeout=60) as response:
            return int(json.load(response)["header"]["revision"])
    return eventually(f"put {key}", attempt)


def wait_for_backup(s3: S3Server, url: str, revision: int) -> None:
    def is_reached() -> bool:
        listing = backups.backup("list", f"--from={url}", "-w", "json", env=s3.environment())
        windows = json.loads(listing.stdout)["histories"][0]["windows"]
        return bool(windows) and windows[-1]["last"]["revision"] >= revision
    eventually(f"revision {revision} in the backup", is_reached, pause=0.2)


@pytest.fixture(scope="module")
def uploaded(s3) -> Uploaded:
    """A base snapshot of two parts and several pages of segments, uploaded despite faults."""
    url = s3.url(PREFIX)
    with Relay(s3) as relay, S3Member(relay.environment()) as member:
        for number in range(9):
            put(member, f"large/{number}", random.randbytes(1 << 20))
        assert member.stop() == 0
        rules = [
            relay.inject(faults.error(503, "SlowDown"), 1, "GET"),
            relay.inject(faults.error(520, "UnknownToS3"), 1, "GET"),
            relay.inject(faults.error(), 1, "PUT", "partNumber=1"),
            relay.inject(faults.hang_up, 1, "PUT", "partNumber=2"),
            relay.inject(faults.error(200), 1, "POST", "uploadId="),
            relay.inject(faults.lose_response, 1, "POST", "uploadId="),
            relay.inject(faults.lose_response, 1, "PUT", "/log/"),
        ]
        member.flags.append(f"--backup-url={url}")
        member.start()
        wait_for_backup(s3, url, put(member, "first"))
        for number in range(PAGE_KEYS + 1):
            revision = put(member, f"small/{number}")
            wait_for_backup(s3, url, revision)
        result = Uploaded(url, revision, backups.hash_at(member, revision), relay, rules)
        assert member.stop() == 0
    return result


def failure(url: str, env: dict[str, str]) -> str:
    done = backups.backup("list", f"--from={url}", check=False, env=env)
    assert done.returncode == 1, done
    assert not env["AWS_SECRET_ACCESS_KEY"] or env["AWS_SECRET_ACCESS_KEY"] not in done.stderr
    return done.stderr


@pytest.mark.exhaustive
def test_a_large_base_snapshot_is_uploaded_in_parts_despite_faults(s3, uploaded):
    assert [rule.remaining for rule in uploaded.rules] == [0] * len(uploaded.rules)
    sizes = s3.objects(f"{PREFIX}/")
    assert max(size for key, size in sizes.items() if "/base/" in key) > 9 << 20
    assert s3.unfinished_uploads(f"{PREFIX}/") == []
    assert len(uploaded.relay.connections) < len(uploaded.relay.requests)


def test_a_restore_follows_pages_and_resumes_reads(uploaded, relay):
    relay.inject(faults.truncate, 1, "GET", "list-type")
    relay.inject(faults.error(), 1, "GET", "/log/")
    # More than the attempts of one request: progress renews them.
    relay.inject(faults.truncate, 7, "GET", "/base/")
    member = Member("martlet")
    backups.restore(member, uploaded.url, "--keep-revision", env=relay.environment())
    with member:
        assert backups.hash_at(member, uploaded.revision) == uploaded.hash
    assert any("Range" in headers for _, _, headers in relay.requests)
    assert SERVER != "moto" or any("continuation-token=" in path for _, path, _ in relay.requests)


@pytest.mark.parametrize(("variables", "cause"), [
    ({"AWS_SECRET_ACCESS_KEY": "not-the-secret"}, WRONG_SECRET),
    ({"AWS_ACCESS_KEY_ID": "AKIAUNKNOWN"}, WRONG_ID),
    ({"AWS_SECRET_ACCESS_KEY": ""}, "must be set together"),
    ({"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}, "lacks aws_access_key_id"),
])
def test_wrong_credentials_are_named(s3, uploaded, variables, cause):
    assert cause in failure(uploaded.url, {**s3.environment(), **variables})


def test_a_missing_bucket_is_not_an_empty_backup(s3):
    assert "the bucket other does not exist" in failure("s3://other/prefix", s3.environment())
    assert "no backup" in failure(s3.url("other"), s3.environment())


ENDLESS = ("<ListBucketResult><IsTruncated>true</IsTruncated>"
           "<NextContinuationToken>{}</NextContinuationToken></ListBucketResult>")


@pytest.mark.parametrize(("fault", "cause"), [
    (faults.error(301, "PermanentRedirect", headers={"x-amz-bucket-region": "eu-west-1"}),
     'the bucket is in the region "eu-west-1"'),
    (faults.answer(302, "", {"Location": "/followed"}), "sent a redirect"),
    (faults.error(403, "RequestTimeTooSkewed"), "clock"),
    (faults.answer(200, "<html></html>"), "invalid response from the server"),
    (faults.answer(200, ENDLESS.format("same")), "no new continuation token"),
    (lambda exchange: faults.answer(200, ENDLESS.format(random.random()))(exchange),
     "pages in a row"),
], ids=["region", "redirect", "clock", "not S3", "repeated page", "endless pages"])
def test_responses_are_explained(s3, relay, fault, cause):
    relay.inject(fault)
    assert cause in failure(s3.url("any"), relay.environment())
    assert all(path.startswith(f"/{BUCKET}?") for _, path, _ in relay.requests)


def test_a_private_certificate_authority_must_be_named(s3, uploaded, tmp_path):
    authority = Authority(tmp_path)
    with Relay(s3, authority.issue("s3")) as secure:
        assert "set AWS_CA_BUNDLE" in failure(uploaded.url, secure.environment())
        assert secure.requests == []
        backups.backup("list", f"--from={uploaded.url}",
                       env={**secure.environment(), "AWS_CA_BUNDLE": authority.certificate})


# Its destructor runs after the exit handlers. OpenSSL refuses to initialize once it has freed its state.
EXIT_PROBE = """
#include <dlfcn.h>
#include <unistd.h>
__attribute__((destructor)) static void probe(void) {
  int (*initialize)(unsigned long, void *) = dlsym(RTLD_DEFAULT, "OPENSSL_init_crypto");
  if (initialize) _exit(initialize(0, 0) ? 10 : 11);
}
"""


def test_openssl_stays_usable_while_a_member_exits(s3, tmp_path):
    """The uploader's threads are not joined, so they may still use it."""
    subprocess.run(["clang", "-D_GNU_SOURCE", "-shared", "-fPIC", "-xc", "-", "-o", tmp_path / "probe.so"],
                   input=EXIT_PROBE, text=True, check=True)
    variables = {**s3.environment(), "LD_PRELOAD": str(tmp_path / "probe.so")}
    with S3Member(variables, f"--backup-url={s3.url('exit')}") as member:
        eventually("an object", lambda: s3.objects("exit/"))
        assert member.stop() == 10, member.log()


@pytest.mark.may_skip("temporary credentials")
@pytest.mark.skipif(SERVER != "moto", reason="it is not configured for temporary credentials")
def test_a_session_token_is_signed_and_sent(s3, uploaded):
    everything = {"Effect": "Allow", "Action": "*"}

    def policy(**statement) -> str:
        return json.dumps({"Version": "2012-10-17", "Statement": [{**everything, **statement}]})
    iam = s3.connect("iam")
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": iam.get_user()["User"]["Arn"]})
    role = iam.create_role(RoleName="reader", AssumeRolePolicyDocument=trust)["Role"]
    iam.put_role_policy(RoleName="reader", PolicyName="all", PolicyDocument=policy(Resource="*"))
    key = s3.connect("sts").assume_role(RoleArn=role["Arn"], RoleSessionName="test")["Credentials"]
    env = S3Server(s3.port, key["AccessKeyId"], key["SecretAccessKey"]).environment()
    backups.backup("list", f"--from={uploaded.url}",
                   env={**env, "AWS_SESSION_TOKEN": key["SessionToken"]})
    assert "AWS_SESSION_TOKEN" in failure(uploaded.url, {**env, "AWS_SESSION_TOKEN": "other"})


def test_a_signal_interrupts_a_request_without_a_response(s3, relay):
    relay.inject(faults.stall)
    with subprocess.Popen([tool("martletutl"), "backup", "list", f"--from={s3.url('any')}"],
                          env={**os.environ, **relay.environment()}) as process:
        eventually("a request", lambda: relay.requests)
        process.send_signal(signal.SIGTERM)
        assert process.wait(120) != 0
    assert len(relay.requests) == 1


@pytest.mark.exhaustive
def test_a_member_takes_up_corrected_credentials_and_prunes(s3, relay, tmp_path):
    def write_credentials(secret: str) -> None:
        lines = f"[backup]\naws_access_key_id = {s3.key_id}\naws_secret_access_key = {secret}\n"
        (tmp_path / "new").write_text(lines)
        (tmp_path / "new").rename(tmp_path / "credentials")

    write_credentials("not-the-secret")
    url, folder = s3.url("<pruned> &"), "<pruned> &/"
    variables = {**relay.environment(), "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
                 "AWS_SHARED_CREDENTIALS_FILE": f"{tmp_path}/credentials", "AWS_PROFILE": "backup"}
    with S3Member(variables, f"--backup-url={url}", "--backup-retention=2s") as member:
        eventually("the cause in the log", lambda: WRONG_SECRET in member.log())
        assert "not-the-secret" not in member.log()
        remedy(member, "the backup fails", {"the credentials": lambda _: write_credentials(s3.secret)})
        wait_for_backup(s3, url, put(member, "key"))
        first = s3.objects(folder).keys()
        history = min(first).split("/")[1]
        s3.client.create_multipart_upload(Bucket=BUCKET, Key=f"{folder}{history}/base/abandoned")

        def is_pruned() -> bool:
            put(member, "key")
            # moto dates every upload to 2010.
            is_swept = SERVER != "moto" or not s3.unfinished_uploads(folder)
            return is_swept and not first & s3.objects(folder).keys()
        eventually("the first objects are deleted", is_pruned, pause=0.2)
        succeed(member, "put", "key", "last")
        wait_for_backup(s3, url, backups.revision(member))
        assert member.stop() == 0
    done = backups.backup("get", "key", f"--from={url}", env=s3.environment())
    assert done.stdout == "key\nlast\n"
