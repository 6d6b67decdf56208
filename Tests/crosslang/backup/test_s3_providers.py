"""The differences between providers of S3's API, imitated by a bucket on loopback."""

import pathlib

import pytest
from cluster_load import eventually
from member_tools import succeed
from s3_servers import BUCKET, S3Member
from support.mock_bucket import URL, MockBucket, get, put
from support.status import Operator

pytestmark = pytest.mark.slow


def test_continuation_tokens_are_signed_without_libcurl():
    bucket = MockBucket()
    bucket.page_keys = 1
    with bucket.serve() as relay, S3Member(relay.environment(), f"--backup-url={URL}") as member:
        for value in "abc":
            put(member, relay.environment(), value)
        assert any("continuation-token=1%2Ba%2Fb%3D" in path for _, path, _ in relay.requests)
        assert "libcurl" not in pathlib.Path(f"/proc/{member.process.pid}/maps").read_text()


@pytest.mark.parametrize(("code", "style"), [
    ("SecondLevelDomainForbidden", ""), ("PathStyleDomainForbidden", ""), ("Other", "virtual")])
def test_the_bucket_must_be_in_the_host_name(code, style):
    bucket = MockBucket()
    bucket.path_style_error = code
    with bucket.serve() as relay:
        # The relay is the proxy too, so no name is resolved.
        variables = {**relay.environment(), "AWS_ENDPOINT_URL": "http://s3.localhost", "no_proxy": "none",
                     "http_proxy": f"127.0.0.1:{relay.server_port}", "AWS_S3_ADDRESSING_STYLE": style}
        assert "there is no backup" in get(variables)
        with S3Member(variables, f"--backup-url={URL}") as member:
            put(member, variables, "value")
        assert relay.requests[-1][2]["Host"] == f"{BUCKET}.s3.localhost"
        assert style or "AWS_S3_ADDRESSING_STYLE=virtual" in get(relay.environment())


def test_objects_are_pruned_although_batched_deletions_are_rejected():
    bucket = MockBucket()
    bucket.batch_error = "InvalidArgument"
    flags = (f"--backup-url={URL}", "--backup-retention=2s")
    with bucket.serve() as relay, S3Member(relay.environment(), *flags) as member:
        def batches() -> int:
            return sum("delete=" in path for _, path, _ in relay.requests)

        put(member, relay.environment(), "first")
        eventually("a batch", lambda: succeed(member, "put", "key", "more") and batches(), pause=0.2)
        first = set(bucket.names("/log/")[:2])
        eventually("the pruning", lambda: succeed(member, "put", "key", "more")
                   and not first & set(bucket.names()), pause=0.2)
        assert batches() == 1 and "cannot delete" not in member.whole_log()
        put(member, relay.environment(), "last")


def test_the_backup_continues_after_its_objects_were_archived():
    bucket = MockBucket()
    with bucket.serve() as relay, S3Member(relay.environment(), f"--backup-url={URL}") as member:
        put(member, relay.environment(), "old")
        assert member.stop() == 0
        bucket.archived = set(bucket.names())
        cause = get(relay.environment())
        put(member.start(), relay.environment(), "new")
        Operator(member).wait_until_healthy()
        assert "archive storage class" in cause
