"""Operates clusters of real processes at random, and checks what their owner believes."""

import argparse
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import threading

from harness import ROOT
from runner import releases
from soak import make_stubs

from lifecycle import plans, trial
from lifecycle.campaign import Campaign
from lifecycle.coverage import Coverage
from lifecycle.plans import Plan

PROGRAM = "Tests/lifecycle/run"
_release_lock = threading.Lock()


def _plan(text: str) -> Plan:
    try:
        return Plan.parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=PROGRAM, description=__doc__,
                                     epilog=f"`{PROGRAM} --soak --help` describes the soak test.")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000),
                        help="selects the plan (default: random)")
    parser.add_argument("--steps", type=int, default=12, help="operations in a plan (default: 12)")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--count", type=int, default=1, help="run this many consecutive seeds")
    mode.add_argument("--pairs", action="store_true", help="run the pairs that have not passed")
    mode.add_argument("--hours", type=float,
                      help="run those pairs and then seeds, until the plans' durations add up to this")
    mode.add_argument("--replay", type=_plan, metavar="PLAN", help="run a printed or edited plan")
    mode.add_argument("--plan", action="store_true", help="only print the seed's plan")
    mode.add_argument("--coverage", action="store_true", help="print which pairs have run")
    parser.add_argument("--record", type=pathlib.Path, default=ROOT / ".build/lifecycle.txt",
                        help="the record of coverage (default: .build/lifecycle.txt)")
    parser.add_argument("--jobs", type=int, default=1, help="plans that run at once (default: 1)")
    parser.add_argument("--no-reduce", action="store_true", help="report a failure as it is")
    parser.add_argument("--keep", action="store_true", help="keep the files of a successful run")
    options = parser.parse_args()
    if min(options.jobs, options.count, options.steps) < 1:
        parser.error("--jobs, --count and --steps must be at least 1")
    if options.hours is not None and not options.hours > 0:
        parser.error("--hours must be above 0")
    if not options.record.parent.is_dir():
        parser.error(f"--record: {options.record.parent} is not a directory")
    return options


def _reduce(plan: Plan, failure: str, folder: pathlib.Path, stubs: str) -> Plan:
    """Leaves the files of the shortest failing run in `folder`."""
    def fails(candidate: Plan) -> bool:
        print(f"{folder.name}: trying {candidate}")
        scratch = folder.with_suffix(".candidate")
        outcome = trial.run(candidate, scratch, stubs, is_quiet=True)
        is_same = (outcome.failure, outcome.passed) == (failure, len(candidate.steps))
        shutil.rmtree(folder if is_same else scratch)
        if is_same:
            scratch.rename(folder)
        return is_same
    return plans.reduce(plan, fails)


def _provide_last_release() -> None:
    with _release_lock:
        os.environ[releases.VARIABLE] = releases.directory()


def _passes(plan: Plan, folder: pathlib.Path, stubs: str, options: argparse.Namespace) -> bool:
    print(f"{folder.name}: {plan}")
    if plan.first_shape.is_old:
        _provide_last_release()
    outcome = trial.run(plan, folder, stubs, is_quiet=options.jobs > 1)
    if outcome.passed:
        Coverage(options.record).add(plan._replace(steps=plan.steps[:outcome.passed - 1]))
    if not outcome.failure:
        if not options.keep:
            shutil.rmtree(folder)
        return True
    print(f"{folder.name} FAILED: {outcome.failure}\n{outcome.detail}")
    plan = plan._replace(steps=plan.steps[:outcome.passed])
    if not options.no_reduce:
        plan = _reduce(plan, outcome.failure, folder, stubs)
    if (commands := folder / "commands.txt").exists():
        print(f"The commands of {folder.name}:\n{commands.read_text()}")
    print(f"To repeat {folder.name}: {PROGRAM} --replay '{plan}'")
    return False


def _run(options: argparse.Namespace, directory: str) -> list[bool]:
    def passes(name: str, plan: Plan) -> bool:
        return _passes(plan, pathlib.Path(directory, name), stubs, options)

    def continues() -> bool:
        if options.hours:
            return campaign.seconds < options.hours * 3600
        return bool(campaign.missing) if options.pairs else campaign.started < options.count

    stubs = os.path.dirname(make_stubs()[0].__file__)
    if options.replay:
        return [passes("replay", options.replay)]
    coverage = Coverage(options.record) if options.hours or options.pairs else None
    campaign = Campaign(options.seed, options.steps, coverage)
    campaign.run(options.jobs, continues, passes)
    print(f"The plans' durations add up to {campaign.seconds / 60:.0f} minutes")
    return campaign.results


def main() -> int | str:
    options = _options()
    coverage = Coverage(options.record)
    if options.coverage or options.plan:
        print(plans.generate(options.seed, options.steps) if options.plan else coverage.report())
        return 0
    if os.geteuid() != 0:
        return f"{PROGRAM}: needs root, for the machines' namespaces"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    tempfile.tempdir = directory = tempfile.mkdtemp(prefix="martlet-lifecycle-")
    try:
        results = _run(options, directory)
    except KeyboardInterrupt:
        return f"Interrupted. The logs and disks are in {directory}"
    print(f"{sum(results)} of {len(results)} plans passed")
    if all(results) and not options.keep:
        shutil.rmtree(directory)
    else:
        print(f"The logs and disks are in {directory}")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
