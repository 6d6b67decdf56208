"""The lifecycle test knows every command, its plans are sound, and short seeds pass."""

import pytest
from harness import ROOT
from lifecycle import inventory, plans, tours
from lifecycle.campaign import Campaign
from lifecycle.coverage import Coverage
from lifecycle.operations import OPERATIONS
from lifecycle.plans import Plan
from support.artifacts import output

pytestmark = pytest.mark.slow


def test_every_command_and_setting_is_covered_or_has_a_reason():
    assert inventory.offered() == inventory.accounted_for()


def test_plans_are_valid_and_reach_every_operation():
    generated = [plans.generate(seed, 12) for seed in range(300)]
    assert all(Plan.parse(str(plan)) == plan for plan in generated)
    assert {step.name for plan in generated for step in plan.steps} == set(OPERATIONS)


@pytest.mark.exhaustive
def test_a_campaign_reaches_every_pair_except_those_of_a_lasting_fault(tmp_path):
    coverage, faulty = Coverage(tmp_path / "record"), ("limit", "undo")

    def passes(_, plan):
        assert Plan.parse(str(plan)) == plan
        pairs = plan.pair_list()
        coverage.add(plan._replace(steps=plan.steps[:pairs.index(faulty) + 1]) if faulty in pairs else plan)
        return faulty not in pairs
    campaign = Campaign(0, 40, coverage)
    campaign.run(1, lambda: bool(campaign.missing), passes)
    assert plans.possible_pairs() - coverage.pairs() == {faulty}
    assert not all(campaign.results) and campaign.started < 200
    assert f"\n{len(coverage.pairs())} of " in coverage.report()


def test_a_tour_includes_the_prerequisites_of_its_pair():
    assert tours.generate(0, 1, {("fail-back", "upgrade")}).pair_list()[-1] == ("fail-back", "upgrade")


def test_a_reduction_keeps_the_cause_and_its_prerequisites():
    plan = Plan.parse("3 flags join+killed back-up-to-bucket+twice encrypt add-standby+busy-s3 undo adopt")
    reduced = plans.reduce(plan, lambda each: "add-standby:0+busy-s3" in str(each))
    assert reduced == Plan.parse("1 flags back-up-to-bucket add-standby+busy-s3 adopt")


@pytest.mark.parametrize("text", ["", "2 init", "1 join", "1 init promote", "1 init undo+member-down", "1 init ?"])
def test_an_impossible_plan_is_rejected(text):
    with pytest.raises(ValueError):
        Plan.parse(text)


@pytest.mark.root
@pytest.mark.etcd
@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", [18, 39])
def test_a_short_seed(seed, tmp_path):
    record = tmp_path / "record"
    output(ROOT / "Tests/lifecycle/run", f"--seed={seed}", "--steps=3", "--no-reduce", f"--record={record}")
    assert record.read_text() == f"{plans.generate(seed, 3)}\n"
