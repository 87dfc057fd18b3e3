"""Retransmissions of a governance request that no voter answers."""

from unittest.mock import Mock

from hive.protocol.consensus.requests import NO_QUORUM, Requests
from hive.protocol.settings.governance import GovernanceConfig


def test_an_unanswered_request_backs_off_until_it_times_out():
    storage, ledger, done = Mock(), Mock(), Mock()
    ledger.voters.configuration.electorate = (b"voter",)
    ledger.voters.configuration.is_quorum.return_value = False
    requests = Requests(Mock(), GovernanceConfig(), storage, ledger)
    requests.read(Mock(monotonic_us=0), done)
    while (due_us := requests.deadline) is not None:
        requests.advance(Mock(monotonic_us=due_us))
    assert storage.send_now.call_count == 6
    done.assert_called_once_with(NO_QUORUM)
