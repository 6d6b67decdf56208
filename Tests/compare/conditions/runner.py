"""Runs the cases of one setup in alternating or simultaneous rounds."""

import concurrent.futures
import contextlib
import subprocess
import time
from collections.abc import Iterator

from conditions.case import Case, Setup
from conditions.deployment import Deployment, Figures, Server, Size
from conditions.errors import Failure, Unsupported
from conditions.managed_deployment import ManagedDeployment
from conditions.report import Result
from conditions.tools import Tools

SERVER_ERRORS = (Failure, subprocess.TimeoutExpired)


def deployment_type(server: Server, setup: Setup) -> type[Deployment]:
    return ManagedDeployment if setup.is_managed and server.kind == "martlet" else Deployment


def prepare(deployment: Deployment, setup: Setup) -> None:
    deployment.snapshot_count = setup.snapshot_count
    deployment.create(setup.members, setup.sync_ms, setup.round_trip_ms)
    if setup.prepare:
        deployment.start()
        setup.prepare(deployment)
        deployment.wait_until_idle()
        if setup.is_restored:
            deployment.save()


def run_round(deployment: Deployment, case: Case) -> Figures:
    try:
        if case.setup.is_restored:
            deployment.restore()
            deployment.start()
            deployment.wait_until_idle()
        return case.measure(deployment)
    finally:
        if case.setup.is_restored:
            deployment.kill()
        deployment.wait_until_idle()


def record_round(deployment: Deployment, result: Result) -> None:
    name = deployment.server.name
    if name in result.errors or result.unsupported:
        return
    try:
        figures = run_round(deployment, result.case)
        result.rounds[name].append(figures)
    except SERVER_ERRORS as error:
        result.errors[name] = error
    except Unsupported as reason:
        result.unsupported = str(reason)
    result.notes.update(deployment.notes)


def run_rounds(result: Result, deployments: list[Deployment], rounds: int) -> None:
    start = time.monotonic()
    for turn in range(result.case.rounds(rounds)):
        ordered = deployments if turn % 2 == 0 else deployments[::-1]
        if result.case.is_simultaneous:
            with concurrent.futures.ThreadPoolExecutor(len(ordered)) as pool:
                list(pool.map(lambda deployment: record_round(deployment, result), ordered))
        else:
            for deployment in ordered:
                record_round(deployment, result)
    result.seconds = time.monotonic() - start


def run_cases(cases: list[Case], servers: list[Server], tools: Tools, size: Size,
              rounds: int) -> Iterator[Result]:
    """The cases must have the same setup. One server's failure does not stop the others."""
    with contextlib.ExitStack() as resources:
        deployments = [deployment_type(server, cases[0].setup)(server, tools, size, resources) for server in servers]
        errors: dict[str, Exception] = {}
        for deployment in deployments:
            try:
                prepare(deployment, cases[0].setup)
            except SERVER_ERRORS as error:
                errors[deployment.server.name] = error
                deployment.kill()
            except Unsupported as reason:
                yield from (Result(case, unsupported=str(reason)) for case in cases)
                return
        for case in cases:
            result = Result(case, errors=dict(errors))
            run_rounds(result, deployments, rounds)
            yield result
