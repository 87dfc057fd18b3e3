import pytest
from httpx2 import ServerSentEvent

from hive.client.event_stream import PageCollector, stream_path


def test_changes_are_delivered_only_with_their_checkpoint():
    change = ServerSentEvent("change", '{"id": "a"}')
    events = [change, ServerSentEvent("checkpoint", '{"cursor": "c"}'), change]
    pages = list(filter(None, map(PageCollector().add, events)))
    assert pages == [{"cursor": "c", "changes": [{"id": "a"}]}]


@pytest.mark.parametrize("arguments", [{"scope_id": "ann"}, {"query": "long " * 1_000}])
def test_arguments_that_do_not_fit_the_stream_are_polled(arguments):
    assert stream_path(arguments) is None
