from simulations.sweeps.trial import Trial
from tests.simulations.sweeps.helpers import case_with, event


def test_a_replacement_is_a_new_node_and_loses_what_only_the_old_one_had():
    events = event(fault="partition", region="ap", at_s=2, for_s=2)
    trial = Trial(
        case_with(events + event(fault="replacement", region="ap", at_s=3), (0, 0), (2, 2))
    )
    node = trial.world.nodes[2]
    old_id, old_endpoint = node.id, node.identity.endpoint
    outcome = trial.run()
    assert not outcome.violations
    assert node.id != old_id
    assert node.identity.endpoint != old_endpoint
    assert len(node.store.rows_after(0, 9)) == 1
    assert outcome.to_plain()["measurements"]["delivery"]["never_delivered"] == 1
