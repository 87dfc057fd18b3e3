import pytest

from hive.errors import ConfigError
from simulations.sweeps.scenario import load, parse, with_settings
from simulations.sweeps.trial import Trial, case_of, parse_case
from tests.simulations.sweeps.helpers import THREE, event


def test_a_timed_event_hits_its_region_at_its_time():
    case = case_of(with_settings(load("region-lost"), {"events.1.for_s": "90"}), 5)
    assert [(x.node, x.at_us, x.for_us) for x in case.faults] == [
        (0, 135e6, 90e6),
        (3, 135e6, 90e6),
    ]
    assert parse_case(case.to_json()) == case
    assert not case_of(with_settings(case.scenario, {"events.1.share": "0"}), 5).faults
    with pytest.raises(ConfigError, match="no such event"):
        with_settings(case.scenario, {"events.2.for_s": "1"})


@pytest.mark.slow
@pytest.mark.parametrize(("holder_count", "is_stale"), [(1, True), (2, False)])
def test_one_remaining_issuer_keeps_the_other_regions_fresh(holder_count, is_stale):
    settings = {"events.1.at_s": "5", "events.1.for_s": "70", "inject_s": "80"}
    scenario = with_settings(load("region-lost"), settings | {"root_holders": str(holder_count)})
    outcome = Trial(case_of(scenario, 0)).run()
    assert outcome.violations == ()
    assert outcome.sometimes["written while a region is down"] > 0
    assert ("declined: not_fresh" in outcome.sometimes) == is_stale


def test_every_seed_has_the_stated_rate_of_faults():
    scenario = with_settings(load("consortium"), {"inject_s": "7200", "write_rate": "0"})
    drawn = {case_of(scenario, seed).faults for seed in range(3)}
    assert [len(faults) for faults in drawn] == [8, 8, 8]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[world]\nnodes = 9\norg_sizes = [1, 2]", "line 3: org_sizes add up to 3"),
        ("[world]\norgs = ['a']\norg_sizes = [1, 2]", "line 3: org_sizes has 2 sizes for 1"),
        ("[world]\norg_sizes = [2, 0]", "line 2: org_sizes must each be"),
        ("[world]\norg_sizes = [true]", "line 2: org_sizes must be a list of integers"),
        ("[world]\nregions = ['']", "line 2: regions: a name must"),
        ("[world]\nlevel = 'kernel'", "line 2: level must be peers or fleet"),
        ("[users]\nwrite_rate = nan", "line 2: write_rate must be"),
        ("[protocol]\nfanout = 1", "line 2: fanout must be between"),
        ("[events]\nfault = 'outage'", "line 1: events must be a list"),
        (event(fault="outage") + event(fault="outage", region="x"), "line 5: unknown region 'x'"),
        (event(fault="flood"), "line 2: fault must be one of"),
        (event(fault="outage", at_s=40, for_s=9), "line 3: the outage does not end within"),
        (event(fault="outage", share=5), "line 3: share must be between 0 and 1"),
        (event(fault="outage", loss=0.1), "line 3: loss applies only"),
        (event(fault="delay"), "line 2: .* needs delay_ms"),
        (event(fault="replacement"), "line 2: .* needs a region"),
        (event(fault="outage", region="ap", org="bell"), "matches no node"),
        (THREE + event(fault="partition", org="org-1"), "both sides"),
    ],
)
def test_a_wrong_plan_is_refused_before_it_runs(text, said):
    with pytest.raises(ConfigError, match=said):
        case_of(parse(text, "test"), 0)


@pytest.mark.parametrize("keys", [{"fault": "outage", "for_s": 5}, {"fault": "replacement"}])
def test_setting_a_rate_to_zero_turns_the_event_off(keys):
    scenario = parse(event(per_hour=60, **keys), "test")
    assert case_of(scenario, 0).faults
    assert not case_of(with_settings(scenario, {"events.1.per_hour": "0"}), 0).faults
