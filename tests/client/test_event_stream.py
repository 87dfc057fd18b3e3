import pytest

from hive.client.event_stream import PageParser, stream_path


def test_changes_are_delivered_only_with_their_checkpoint():
    change = b'event: change\ndata: {"id": "a"}\n\n'
    data = change + b'id: c\nevent: checkpoint\ndata: {"cursor": "c"}\n\n' + change
    parser = PageParser()
    pages = [page for byte in data for page in parser.feed(bytes([byte]))]
    assert pages == [{"cursor": "c", "changes": [{"id": "a"}]}]


@pytest.mark.parametrize("arguments", [{"scope_id": "ann"}, {"query": "long " * 1_000}])
def test_arguments_that_do_not_fit_the_stream_are_polled(arguments):
    assert stream_path(arguments) is None
