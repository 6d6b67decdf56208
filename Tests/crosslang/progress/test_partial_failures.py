"""During each partial failure of one member, all clients proceed and `status` names the cause. Tests/compare/partial.py has the times."""

import time

import pytest
from cluster_load import eventually, leader_among
from progress.failures import FAULTS, Site
from support import fixtures
from support.status import Operator
from swift_client import outages

api, sync_program = fixtures.api, fixtures.sync_program
pytestmark = [pytest.mark.root, pytest.mark.tools, pytest.mark.exhaustive]

CODES = {
    "full disk": {"disk-failing"}, "failing disk": {"disk-failing"}, "hung disk": {"disk-failing"},
    "slow disk": {"disk-slow"}, "starved process": {"process-starved"}, "slow link": {"network-slow"},
    "lossy link": {"network-slow"}, "one-way link": {"member-cut-off"},
    # The link is saturated.
    "long catch-up": {"member-not-ready", "network-slow"},
}
IN_GATE = ("hung disk", "leader")
# Long enough for the fault to stop a client, and for a member to notice it.
ONSET_SECONDS = 3


@pytest.fixture(scope="module")
def go_worker(tmp_path_factory):
    return outages.go_worker(tmp_path_factory.mktemp("go"))


@pytest.mark.parametrize(("fault", "role"), [
    pytest.param(fault, role, marks=[pytest.mark.slow] if (fault, role) == IN_GATE else [])
    for fault in FAULTS for role in ("leader", "follower")])
@pytest.mark.lengthy
def test_clients_proceed_and_status_names_the_cause(api, sync_program, go_worker, fault, role):
    with Site("martlet", api, sync_program) as site:
        victim, operator = site.with_role(role), Operator(site)

        def names_the_cause():
            problems = operator.status()["problems"]
            assert problems and problems[0]["code"] in CODES[fault] and victim.name in problems[0]["summary"], problems
            return True

        with site.serving(go_worker, victim):
            with site.fault(fault, victim):
                time.sleep(ONSET_SECONDS)
                eventually("the cause comes first", names_the_cause, pause=0.5)
                if fault == "slow link":
                    leader_among(api, site.others(victim), but=victim)
                # As in etcd, a member that is cut off cannot know that the others go on, and keeps the watches that
                # do not require a leader. Those of Go's mutex do not.
                for _ in range(2):
                    site.wait_for_progress(except_for=("Go", "lock") if fault == "one-way link" else None)
            site.wait_for_progress()
        operator.wait_until_healthy()
        assert not [worker.reports("failed") for workers in site.workers.values() for worker in workers if worker.reports("failed")]
