"""Backups with the machine's identity, against mocks on loopback. `RoleTests` checks the default
addresses and the restrictions on hosts, without any request."""

import os
import subprocess
import time

import pytest
from cluster_load import eventually
from member_tools import succeed, tool
from s3_servers import Relay, S3Member, answer, error, stall
from support.mock_bucket import ACCOUNT, URL, MockBucket, before_bucket, get
from support.mock_roles import SECRET, mock_roles
from support.status import Operator

pytestmark = pytest.mark.slow

FLAG = "--backup-instance-role"
# The result of a successful listing.
EMPTY = "there is no backup"
BACKUP = (f"--backup-url={URL}", "--backup-upload-interval=100ms")


@pytest.fixture
def bucket() -> MockBucket:
    return MockBucket()


@pytest.fixture
def roles(tmp_path, bucket):
    with mock_roles(tmp_path, bucket) as running:
        yield running


def upload(member: S3Member, bucket: MockBucket, value: str) -> None:
    """Writes `key`, and waits for a new segment. Needs no credentials itself."""
    eventually("a base snapshot", lambda: bucket.names("/base/"))
    before = bucket.names("/log/")
    eventually("the write", lambda: succeed(member, "put", "key", value))
    eventually("a new segment", lambda: bucket.names("/log/") != before)


@pytest.mark.parametrize("kind", ["web", "container", "instance"])
def test_every_program_uses_the_role(roles, bucket, kind):
    variables, flags = roles.environment(kind), [f"{FLAG}=true"] if kind == "instance" else []
    with S3Member(variables, *BACKUP, *flags) as member:
        upload(member, bucket, "first")
        roles.rotate_token()
        roles.sessions.clear()
        upload(member, bucket, "second")
        eventually("the backup", lambda: get(variables, *flags) == "second")
        with S3Member(variables, f"--standby-of={URL}", *flags) as standby:
            eventually("the standby", lambda: "second" in succeed(standby, "get", "key", "--consistency=s").stdout)
        subprocess.run([tool("martletctl"), f"--endpoints={member.endpoint}", "undo", "key", "--rev=2", "--yes",
                        f"--from={URL}", *flags], env=os.environ | variables, check=True, timeout=60)
        assert succeed(member, "get", "key").stdout == "key\nfirst\n"
        assert SECRET not in member.whole_log()


def test_credentials_are_renewed_without_a_rejection(roles, bucket):
    roles.lifetime_seconds = 4
    with S3Member(roles.environment("web"), *BACKUP) as member:
        upload(member, bucket, "first")
        roles.rotate_token()
        old = set(roles.sessions)
        eventually("new credentials", lambda: succeed(member, "put", "key", "more")
                   and roles.s3.requests[-1][2]["x-amz-security-token"] not in old, pause=0.3)


@pytest.mark.long
def test_uploads_continue_while_a_renewal_hangs(roles, bucket):
    roles.lifetime_seconds = 19
    with S3Member(roles.environment("container"), *BACKUP) as member:
        upload(member, bucket, "first")
        roles.fault, before = stall, len(roles.provider.requests)
        eventually("a renewal", lambda: succeed(member, "put", "key", "more")
                   and len(roles.provider.requests) > before, pause=0.3)
        upload(member, bucket, "last")
        assert member.stop() == 0


def test_expired_credentials_are_used_while_the_metadata_service_is_down(roles, bucket):
    roles.lifetime_seconds = 4
    with S3Member(roles.environment("instance"), *BACKUP, FLAG) as member:
        upload(member, bucket, "first")
        roles.fault = answer(503, "")
        time.sleep(roles.lifetime_seconds + 1)
        upload(member, bucket, "second")
        operator = Operator(member)
        assert "HTTP status 503" in operator.wait_for_problem("cannot renew its credentials")["cause"]
        roles.fault, before = None, len(roles.sessions)
        eventually("a renewal", lambda: succeed(member, "put", "key", "more") and len(roles.sessions) > before,
                   pause=0.3)
        operator.wait_until_healthy()


def test_status_shows_why_there_are_no_credentials(roles):
    roles.token = "another"
    with S3Member(roles.environment("web"), *BACKUP) as member:
        operator = Operator(member)
        cause = operator.wait_for_problem("the backup fails")["cause"]
        assert "web identity role" in cause and "AccessDenied: unknown token [hidden]" in cause
        roles.rotate_token()
        operator.wait_until_healthy()
        assert SECRET not in member.whole_log()


def test_no_provider_is_contacted_unasked(roles, bucket, tmp_path):
    assert FLAG in get(roles.environment("instance"))
    variables = roles.environment("web") | roles.environment("container")
    (tmp_path / ".aws").mkdir()
    file = tmp_path / ".aws/credentials"
    file.write_text(f"[default]\naws_access_key_id={ACCOUNT.key_id}\naws_secret_access_key={ACCOUNT.secret}\n")
    with bucket.serve() as s3:
        assert EMPTY in get(variables | {"AWS_ENDPOINT_URL": s3.environment()["AWS_ENDPOINT_URL"]}, FLAG)
    file.write_text("[other]\n")
    assert "is missing" in get(variables | {"AWS_PROFILE": "typo"}, FLAG)
    assert roles.provider.requests == []
    assert EMPTY in get(variables)


def test_only_sts_is_reached_through_a_proxy(roles):
    with Relay(ACCOUNT) as proxy:
        proxy.inject(answer(403, ""))
        variables = {"http_proxy": f"http://127.0.0.1:{proxy.server_port}",
                     "no_proxy": f"127.0.0.1:{roles.s3.server_port}"}
        for kind in ("container", "instance"):
            assert EMPTY in get(roles.environment(kind) | variables, FLAG)
        assert proxy.requests == []
        assert "through the proxy" in get(roles.environment("web") | variables)


def test_rejected_credentials_are_renewed_once(roles):
    before_bucket(roles.s3, error(400, "ExpiredToken"))
    assert "(ExpiredToken), with the container's role" in get(roles.environment("container"))
    assert len(roles.provider.requests) == 2


@pytest.mark.parametrize(("kind", "fault", "variables", "cause"), [
    ("web", None, {"AWS_WEB_IDENTITY_TOKEN_FILE": "/nonexistent"}, "cannot read the token"),
    ("web", None, {"AWS_WEB_IDENTITY_TOKEN_FILE": "/dev/zero"}, "too long"),
    ("web", answer(200, "x" * 70_000), {}, "larger than 64 KiB"),
    ("container", None, {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": ""}, "unknown token [hidden]"),
    ("container", None, {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "",
                         "AWS_CONTAINER_AUTHORIZATION_TOKEN": f"{SECRET}\nA: b"}, "not one line"),
    ("container", answer(200, f'{{"Token": "{SECRET}"}}'), {}, "no AccessKeyId"),
    ("container", answer(307, "", {"Location": "/other"}), {}, "HTTP status 307"),
    ("instance", answer(403, ""), {}, "IMDSv2 must be enabled"),
    ("instance", lambda e: e.respond(200 if e.command == "PUT" else 404, {}, b"text"), {}, "no IAM role"),
])
def test_errors_name_the_cause_and_hide_secrets(roles, kind, fault, variables, cause):
    roles.fault = fault
    message = get(roles.environment(kind) | variables | {"AWS_MAX_ATTEMPTS": "1"}, FLAG)
    assert cause in message and SECRET not in message
    assert roles.s3.requests == []
