"""A missing trust record is requested from one peer at first, and from the others after a delay."""

from hive.protocol.ingress.missing_records import DELAY_MULTIPLE_MAX, MissingRecords

FIRST_US = 100
RECORD = b"record"


def peers(requests):
    return [each.sender for each in requests]


def cited_by(*senders):
    missing = MissingRecords(FIRST_US, 8)
    return missing, [peers(missing.ask((RECORD,), each, 0)) for each in senders]


def test_a_record_that_arrives_in_time_is_requested_once():
    missing, asked = cited_by(b"ann", b"bob", b"cyd")
    assert asked == [[b"ann"], [], []]
    missing.admitted((RECORD,))
    assert missing.due(FIRST_US) == []
    assert missing.deadline is None


def test_a_silent_peer_cannot_keep_the_others_from_being_asked():
    missing, _ = cited_by(b"ann", b"bob", b"ann", b"cyd")
    assert missing.deadline == FIRST_US
    assert missing.due(FIRST_US - 1) == []
    assert peers(missing.due(FIRST_US)) == [b"bob", b"cyd"]
    assert missing.deadline is None


def test_repeated_requests_back_off_up_to_a_bound():
    missing = MissingRecords(FIRST_US, 8)
    times = [at for at in range(12 * FIRST_US) if missing.ask((RECORD,), b"ann", at)]
    assert times == [each * FIRST_US for each in (0, 1, 3, 7, 7 + DELAY_MULTIPLE_MAX)]
