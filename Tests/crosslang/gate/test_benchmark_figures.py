"""The benchmarks attribute latencies and deferred work to compactions correctly."""

import collections
import json
import struct
import sys
import types

import pytest
from harness import ROOT

sys.path.append(str(ROOT / "Tests/compare"))
from conditions import churn, compaction_periods

pytestmark = pytest.mark.slow


def test_a_request_that_outlasts_a_compaction_belongs_to_it():
    steady = [(end, 500) for end in range(0, 400, 10)]
    stalled, after_the_last = (250, 190_000), (900, 300_000)
    figures = compaction_periods.split([*steady, stalled, after_the_last, (420, 21_000)],
                                       [range(-90, -10), range(100, 200), range(300, 400)])
    assert figures == {"compacting_percent": 50, "compacting_rate": 100, "compacting_p99_ms": 190,
                       "between_p99_ms": 0.5}
    assert compaction_periods.split(steady, [range(-90, -10)]) == {}


def test_the_log_and_the_trace_have_the_same_origin(monkeypatch, tmp_path):
    # The trace's clock wraps around just after the origin.
    origin = 2**32 // 1000
    monkeypatch.setattr(compaction_periods, "time",
                        types.SimpleNamespace(time=lambda: 100, monotonic=lambda: origin + 90))
    line = json.dumps({"msg": "finished scheduled compaction", "ts": "1970-01-01T00:01:20.000Z", "took": "1m2.5s"})
    assert list(compaction_periods.logged(f"{line}\n{line[:-3]}", origin)) == [range(7500, 70_001)]
    (tmp_path / "trace").write_bytes(struct.pack("<II", (origin + 70) * 1000 % 2**32, 5))
    assert list(compaction_periods.traced(tmp_path / "trace", origin)) == [(70_000, 5)]


def test_work_that_is_deferred_to_one_round_counts():
    deferring = collections.defaultdict(float, deleted=10, erased=0, cpu_us=10)
    erasing = collections.defaultdict(float, deleted=10, erased=20, cpu_us=280)
    figures = churn.summarize([deferring, deferring, erasing])
    assert (figures["cpu_us/deleted"], figures["cpu_us/erased"]) == (10, 15)
    assert "cpu_us/erased" not in churn.summarize([deferring])
