"""Decides which plan runs next, for jobs that run at the same time."""

import threading
import time
from collections.abc import Callable

from lifecycle import plans, tours
from lifecycle.coverage import Coverage
from lifecycle.plans import Plan


class Campaign:
    """Without `coverage`, a plan depends on its seed alone."""

    def __init__(self, first_seed: int, length: int, coverage: Coverage | None):
        self.results: list[bool] = []
        # The sum of the finished plans' durations.
        self.seconds = 0.0
        self.started = 0
        self.missing = plans.possible_pairs() - coverage.pairs() if coverage else set()
        self._first_seed, self._length, self._coverage = first_seed, length, coverage
        self._failed: set[plans.Pair] = set()
        self._lock = threading.Lock()

    def run(self, jobs: int, continues: Callable[[], bool],
            passes: Callable[[str, Plan], bool]) -> None:
        threads = [threading.Thread(target=self._work, args=(continues, passes), daemon=True)
                   for _ in range(jobs)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(self.results) == self.started, "a job has failed"

    def _work(self, continues: Callable[[], bool], passes: Callable[[str, Plan], bool]) -> None:
        while True:
            with self._lock:
                if not continues():
                    return
                name, plan = self._next()
                claimed = plan.pairs() & self.missing
                self.missing -= claimed
            start, has_passed = time.monotonic(), passes(name, plan)
            with self._lock:
                self.seconds += time.monotonic() - start
                self.results.append(has_passed)
                if self._coverage and not has_passed:
                    self._release(plan, claimed - self._coverage.pairs())

    def _next(self) -> tuple[str, Plan]:
        seed = self._first_seed + self.started
        self.started += 1
        if self.missing:
            return f"tour-{seed}", tours.generate(seed, self._length, self.missing)
        return f"seed-{seed}", plans.generate(seed, self._length)

    def _release(self, plan: Plan, unreached: set[plans.Pair]) -> None:
        """Other plans take them over. A pair that has failed twice is given up, so that the
        campaign ends despite a lasting fault."""
        failed = set([pair for pair in plan.pair_list() if pair in unreached][:1])
        self.missing |= unreached - (failed & self._failed)
        self._failed |= failed
