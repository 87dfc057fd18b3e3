from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of


def test_protocol_settings_reach_the_peers():
    text = "[protocol]\nfanout=2\ngraft_wait_ms=7\nprobe_interval_ms=100\nreconcile_interval_s=900"
    config = Trial(case_of(parse(text, "test"), 0)).world._config
    gossip = config.dissemination
    assert (gossip.cell.active_max, gossip.ring.active_max) == (2, 2)
    assert gossip.tree.graft_first_us == 7_000
    assert config.hierarchy.region.probe_interval_us == config.membership.probe_interval_us == 1e5
    assert config.reconciliation.round_interval_us == 900e6
