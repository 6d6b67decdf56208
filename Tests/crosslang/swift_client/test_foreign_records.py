"""Go and Python write records, the Swift client changes them, and the writers read them back.

The change increments `count`, and appends a time that is 90.25 seconds after the first."""

import contextlib
import datetime
import json
import pathlib
import subprocess

import pytest
from harness import Member, etcdctl
from support import go
from swift_client.worker import Worker

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def changed(tmp_path_factory):
    with (Member("martlet") as member,
          contextlib.closing(Worker("w", [member.endpoint], tmp_path_factory.mktemp("worker"))) as worker):
        def change(dates, text):
            etcdctl(member, "put", dates, text)
            count = len(worker.reports("changed"))
            worker.send(f"change-record {dates}")
            assert worker.wait_for("changed", count + 1).fields == []
            return etcdctl(member, "get", dates, "--print-value-only").stdout
        yield change


@pytest.mark.tools
def test_go(changed, tmp_path):
    program = go.build(pathlib.Path(__file__).with_name("records.go"), tmp_path)
    for dates in ("iso8601", "unixSeconds", "unixMilliseconds"):
        text = changed(dates, subprocess.check_output([program, dates], text=True))
        subprocess.run([program, dates, "check"], input=text, text=True, check=True)


@pytest.mark.parametrize(("dates", "write", "read"), [
    ("iso8601", lambda time: time.isoformat(), datetime.datetime.fromisoformat),
    ("iso8601", str, datetime.datetime.fromisoformat),
    ("iso8601WithoutZone", lambda time: time.replace(tzinfo=None).isoformat(), datetime.datetime.fromisoformat),
    ("fractionalUnixSeconds", lambda time: time.timestamp(), float),
    ("unixSeconds", lambda time: int(time.timestamp()), repr),
    ("unixMilliseconds", lambda time: round(time.timestamp() * 1000), repr),
])
def test_python(changed, dates, write, read):
    first = datetime.datetime.fromisoformat("2027-01-02T12:15:30.123456-08:00")
    times = [first, first.replace(microsecond=0), *(first + step * datetime.timedelta(days=37, microseconds=9973) for step in range(100))]
    record = {"user_id": 2**53 + 1, "hash": 2**64 - 1, "ratios": [0.1 + 0.2, 3.0, 1e21, 1e-7], "timeout": 0, "body": "AP8=",
              "labels": {"snake_key": "é😀", "camelKey": ""}, "tags": ["a"], "count": 1}
    result = json.loads(changed(dates, json.dumps(record | {"seen_at": [write(time) for time in times]})))
    times.append(first + datetime.timedelta(seconds=90.25))
    assert [read(time) for time in result.pop("seen_at")] == [read(write(time)) for time in times]
    assert result == record | {"count": 2}
