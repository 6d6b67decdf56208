"""How many requests a restore, a standby and a leader make to S3, and how they bear throttling."""

import datetime
import itertools
import time

import backups
import pytest
import s3_servers
from cluster_load import eventually
from harness import Member
from member_tools import martletctl, succeed
from s3_servers import S3Member
from support.mock_bucket import URL, MockBucket, before_bucket, filled_bucket, get, put
from support.status import Operator

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def objects() -> dict[str, bytes]:
    return filled_bucket().objects


@pytest.fixture
def bucket(objects) -> MockBucket:
    copy = MockBucket()
    copy.objects = dict(objects)
    return copy


def busy_week(history: str, begin: float) -> dict[str, bytes]:
    """The names of 60,000 segments and 15 base snapshots, from index and revision 1,000."""
    names = []
    for index in range(1000, 61_000):
        moment = datetime.datetime.fromtimestamp(int(begin) + 10 * index, datetime.UTC)
        point = f"{index:020}-{index}-{int(moment.timestamp()) * 1000}"
        names.append(f"{history}/log/{moment:%Y-%m-%dT%H}/{point}-{index - 1}")
        if index % 4000 == 1000:
            names.append(f"{history}/base/{point}")
    return dict.fromkeys(names, b"")


@pytest.mark.exhaustive
def test_a_restore_lists_only_what_it_needs(bucket):
    history = bucket.names()[0].split("/")[0]
    weeks = busy_week(history, time.time()) | busy_week("history-00000000000000aa", 1_700_000_000)
    bucket.objects = dict(sorted((bucket.objects | weeks).items()))
    with bucket.serve() as relay:
        assert get(relay.environment(), "--rev=3") == "3"
        assert len(bucket.listings) <= 12

        # Every base snapshot of the week is unreadable, as with a wrong key.
        bucket.listings.clear()
        error = get(relay.environment(), "--rev=60000", url=f"{URL}/history-00000000000000aa")
        assert "no point can be restored" in error
        assert len(bucket.listings) <= 12


@pytest.mark.exhaustive
def test_a_restore_waits_while_the_server_is_throttling(bucket):
    refusals = itertools.count()
    member = Member("martlet")
    with bucket.serve() as relay:
        # Seven pauses last between five and ten seconds.
        before_bucket(relay, s3_servers.error(503, "SlowDown"),
                      lambda exchange: "/base/" in exchange.path and next(refusals) < 7)
        done = backups.restore(member, URL, "--keep-revision", env=relay.environment())
        assert "(SlowDown); retrying" in done.stderr
        with member:
            assert backups.revision(member) == 4

        before_bucket(relay, s3_servers.error(503, "SlowDown"))
        assert "after 2 attempts" in get({**relay.environment(), "AWS_MAX_ATTEMPTS": "2"})


@pytest.mark.exhaustive
def test_a_standby_lists_an_idle_bucket_rarely():
    bucket = MockBucket()
    with bucket.serve() as relay, S3Member(relay.environment(), f"--backup-url={URL}") as primary:
        put(primary, relay.environment(), "old")
        assert primary.stop() == 0
        with S3Member(relay.environment(), f"--standby-of={URL}") as standby:
            bucket.listings.clear()
            # A million listings a month cost $5, which is one every 2.6 seconds.
            eventually("a long pause", lambda: any(
                later - earlier > 3.5 for earlier, later in itertools.pairwise(bucket.listings)))
            Operator(standby).wait_until_healthy()
            succeed(primary.start(), "put", "key", "new")
            eventually("the change at the standby", lambda: "new" in martletctl(
                standby, "get", "key", "--consistency=s").stdout)


@pytest.mark.exhaustive
def test_the_upload_interval_limits_the_segments():
    bucket = MockBucket()
    flags = (f"--backup-url={URL}", "--backup-upload-interval=30s")
    with bucket.serve() as relay, S3Member(relay.environment(), *flags) as member:
        eventually("a base snapshot", lambda: bucket.names("/base/"))
        begin, earlier = time.monotonic(), len(bucket.names("/log/"))
        while time.monotonic() < begin + 3:
            succeed(member, "put", "key", "more")
        assert len(bucket.names("/log/")) - earlier <= 2 + (time.monotonic() - begin) // 30

        # Changes that could overflow the buffer do not wait.
        member.flags.append(f"--backup-buffer-bytes={1 << 20}")
        assert member.stop() == 0
        member.start()
        for _ in range(3):
            revision = backups.revision(member) + 1
            succeed(member, "put", "key", "x" * 100_000)
            eventually("the upload", lambda wanted=revision: any(
                int(name.split("/")[-1].split("-")[1]) >= wanted for name in bucket.names("/log/")), 20)
