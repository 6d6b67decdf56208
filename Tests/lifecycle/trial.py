"""Carries out one plan, in namespaces that lead nowhere and whose processes end with it."""

import contextlib
import json
import os
import pathlib
import random
import subprocess
import sys
import time
import traceback
from typing import NamedTuple

from support.kube.cluster import Kubernetes
from support.machines import Switch

from lifecycle import checks
from lifecycle.beliefs import Violation
from lifecycle.fleet import Fleet
from lifecycle.hosts import Site
from lifecycle.installation import Installation
from lifecycle.operations import OPERATIONS
from lifecycle.plans import Plan
from lifecycle.world import World

UNSHARE = ["setpriv", "--pdeathsig=KILL",
           "unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]


class Outcome(NamedTuple):
    # How many steps have passed their checks; the beginning counts as one.
    passed: int
    # Empty after a success.
    failure: str = ""
    detail: str = ""


def run(plan: Plan, folder: pathlib.Path, stubs: str, is_quiet: bool = False) -> Outcome:
    """`folder` gets the logs, the disks and commands.txt. `stubs` has the generated messages."""
    folder.mkdir()
    subprocess.run([*UNSHARE, sys.executable, "-uPm", "lifecycle.trial", str(plan), folder],
                   env={**os.environ, "PYTHONPATH": f"{os.environ['PYTHONPATH']}:{stubs}"},
                   stdout=subprocess.DEVNULL if is_quiet else None, check=True,
                   process_group=0)
    return Outcome(*json.loads((folder / "outcome.json").read_text()))


def _begin(plan: Plan, folder: pathlib.Path, stack: contextlib.ExitStack) -> World:
    world: World
    if plan.first_shape.has_pods:
        world = Installation(stack.enter_context(Kubernetes(folder)), plan.first_shape)
    else:
        world = Fleet(Site(stack.enter_context(Switch(folder))), plan.first_shape)
        stack.callback(world.close)
    world.site.record(f"# {plan.beginning}")
    world.begin(plan.beginning.name, random.Random(plan.beginning.choice))
    return world


def _carry_out(plan: Plan, folder: pathlib.Path) -> Outcome:
    passed, start = 0, time.monotonic()
    try:
        with contextlib.ExitStack() as stack:
            world = _begin(plan, folder, stack)
            stack.enter_context(world.ledger.writing())
            checks.everything(world)
            for step in plan.steps:
                passed += 1
                print(f"{time.monotonic() - start:5.0f} s  {step}")
                world.site.record(f"# {step}, at {time.strftime('%T')}")
                operation = OPERATIONS[step.name]
                with world.suffering(step.accident, random.Random(str(step))):
                    operation.body(world, random.Random(step.choice))
                world.shape = operation.after(world.shape)
                checks.everything(world)
    except Violation as violation:
        return Outcome(passed, f"it is not true that {violation.belief.value}", str(violation))
    except Exception as error:  # noqa: BLE001
        return Outcome(passed, f"the test has raised {type(error).__name__}", traceback.format_exc())
    return Outcome(passed + 1)


if __name__ == "__main__":
    _folder = pathlib.Path(sys.argv[2])
    (_folder / "outcome.json").write_text(json.dumps(_carry_out(Plan.parse(sys.argv[1]), _folder)))
