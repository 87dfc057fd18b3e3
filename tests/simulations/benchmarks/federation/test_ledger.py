"""`hive bench ledger` in small."""

from simulations.benchmarks.federation.ledger import measure


def test_neither_the_age_of_the_log_nor_the_number_of_agents_raises_its_cost():
    report = measure(short_count=130, long_count=390, agent_count=100, checkpoint_entries=16)
    assert report.goal_met, report.text()
    assert report.long.signature_count == report.short.signature_count
    assert report.unpruned.signature_count > 5 * report.short.signature_count
