from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import MalformedFrame
from hive.wire.framing import FrameReader, frame


@settings(max_examples=80, deadline=None)
@given(st.lists(st.binary(max_size=50), max_size=8), st.data())
def test_frames_come_out_whole_however_they_were_cut(
    payloads: list[bytes], data: st.DataObject
) -> None:
    stream = b"".join(frame(payload) for payload in payloads)
    reader, out, at = FrameReader(64), [], 0
    while at < len(stream):
        step = data.draw(st.integers(1, 40))
        out += reader.feed(stream[at : at + step])
        at += step
    assert out == payloads
    assert not reader.is_mid_frame


def test_frame_beyond_the_cap_is_refused_at_its_length() -> None:
    reader = FrameReader(8)
    assert reader.feed(frame(bytes(8))) == [bytes(8)]
    assert reader.feed(b"\0\0") == []
    assert reader.is_mid_frame
    with pytest.raises(MalformedFrame):
        reader.feed(b"\0\x09")
