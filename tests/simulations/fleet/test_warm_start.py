import pytest

from hive.protocol.messages import StatementsWanted
from hive.wire.clock import SECOND_US
from hive.wire.schema import label_of_untrusted
from simulations.fleet.warm_start import contacts_of
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of

QUIET = """
[world]
level = "fleet"
nodes = 40
orgs = ["acme", "bell", "corp"]
regions = ["north"]
clusters = 1
root_holders = 3
[phases]
warm_s = 35
inject_s = 45
[users]
writes = 0
forgets = 0
recalls = 0
"""


def test_contacts_are_mutual_and_never_oneself() -> None:
    for count in (7, 16, 125):
        for place in range(count):
            contacts = contacts_of(place, count, 6)
            assert place not in contacts
            assert all(place in contacts_of(other, count, 6) for other in contacts)


@pytest.mark.slow
@pytest.mark.release
def test_a_quiet_cell_hears_every_issuer_without_asking_again() -> None:
    """A node also asks when a stream closes, which happens while the overlay settles."""
    trial, asked_us = Trial(case_of(parse(QUIET, "quiet"), 0)), []

    class Listener:
        def delivered(self, node, sender, payload):
            is_request = label_of_untrusted(payload) == StatementsWanted.LABEL
            if is_request and StatementsWanted.from_body_untrusted(payload).is_wanted:
                asked_us.append(trial.world.now_us)

    trial.world.listeners.append(Listener())
    assert trial.run().violations == ()
    assert max(asked_us) < 35 * SECOND_US
