"""A backup's whole life on real S3 servers, which reject requests that moto accepts."""

import base64
import concurrent.futures
import json
import os
import random
import urllib.request

import backups
import pytest
from cluster_load import eventually
from harness import Member
from member_tools import martletctl, succeed
from s3_servers import BUCKET, PROGRAMS, Relay, S3Member, s3_server
from support.mock_bucket import get, put
from support.status import Operator

pytestmark = pytest.mark.slow

# Each of these characters has its own rule in a signature, a listing or XML.
PREFIX = "a b+c/é&<=~*"
INSTALLED = [kind for kind, program in PROGRAMS.items() if program.exists()]
ABSENT = pytest.param("none", marks=pytest.mark.skip(
    reason="no real S3 server: Tests/install --tests installs Garage if micromamba is present"))


@pytest.fixture(scope="module", params=INSTALLED or [ABSENT])
def s3(request):
    with s3_server(kind=request.param) as server:
        yield server


@pytest.mark.tools
def test_signatures_are_enforced(s3):
    assert "there is no backup" in get(s3.environment(), url=s3.url("none"))
    error = get(s3.environment() | {"AWS_SECRET_ACCESS_KEY": "wrong"}, url=s3.url("none"))
    assert "the secret key is wrong" in error or "Invalid signature" in error


@pytest.mark.exhaustive
def test_backup_restore_and_promotion(s3):
    url, variables = s3.url(PREFIX), s3.environment()
    with S3Member(variables) as primary:
        for number in range(9):
            fields = {"key": b"large/%d" % number, "value": random.randbytes(1 << 20)}
            body = json.dumps({name: base64.b64encode(data).decode() for name, data in fields.items()})
            eventually("a large value", lambda body=body: urllib.request.urlopen(
                f"http://{primary.endpoint}/v3/kv/put", body.encode(), timeout=60).read())
        assert primary.stop() == 0
        primary.flags.append(f"--backup-url={url}")
        put(primary.start(), variables, "first", url)
        assert max(s3.objects(f"{PREFIX}/").values()) > 9 << 20

        with S3Member(variables, f"--standby-of={url}") as standby:
            revision = put(primary, variables, "second", url)
            expected = backups.hash_at(primary, revision)
            Operator(primary).wait_until_healthy()
            put(primary, variables, "last", url)
            primary.kill()
            martletctl(standby, "standby", "promote", "--yes")
            assert succeed(standby, "get", "key").stdout == "key\nlast\n"

    # Foreign keys sort before the base snapshot, and push it to the second page of its listing.
    foreign = range(1000 if os.environ.get("MARTLET_LONG") else 0)
    folder = min(s3.objects(f"{PREFIX}/")).rpartition("/")[0]
    client = s3.client
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda n: client.put_object(Bucket=BUCKET, Key=f"{folder}/+{n}"), foreign))
    restored = Member("martlet")
    with Relay(s3) as relay:
        backups.restore(restored, url, f"--rev={revision}", "--keep-revision", env=relay.environment())
        assert not foreign or any("continuation-token=" in path for _, path, _ in relay.requests)
    with restored:
        assert backups.hash_at(restored, revision) == expected
    backups.backup("verify", f"--from={url}", env=variables)


def test_pruning(s3):
    url, folder = s3.url("<pruned> &"), "<pruned> &/"
    with S3Member(s3.environment(), f"--backup-url={url}", "--backup-retention=2s") as member:
        put(member, s3.environment(), "first", url)
        put(member, s3.environment(), "second", url)
        first = s3.objects(folder).keys()
        eventually("the pruning", lambda: succeed(member, "put", "key", "more")
                   and not first & s3.objects(folder).keys(), pause=0.2)
        put(member, s3.environment(), "last", url)
        assert "cannot delete" not in member.whole_log()
        assert "cannot remove" not in member.whole_log()
