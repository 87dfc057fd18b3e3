from simulations.sweeps.trial import run
from tests.simulations.sweeps.helpers import case_with


def test_each_node_counts_its_own_signature_checks_whatever_the_process_has_cached():
    case = case_with("[governance]\nvoters = 1\noperations = 4")
    first, second = run(case).measurements, run(case).measurements
    assert first == second
    assert first.to_plain() == second.to_plain()  # this includes the links
    assert min(first.signatures_verified_per_node.values()) >= 4
