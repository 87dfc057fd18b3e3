from __future__ import annotations

import pytest

from hive.errors import MalformedFrame
from hive.trust.crypto.armour import ARMOUR_BYTES_MAX, armour, unarmour


def test_armour_survives_email_quoting_and_crlf() -> None:
    payload = bytes(range(256)) * 3
    text = armour("HIVE TEST", payload)
    assert unarmour("HIVE TEST", text) == payload
    quoted = b"Hi,\r\n\r\n> " + text.replace(b"\n", b"\r\n> ") + b"\r\nBye"
    assert unarmour("HIVE TEST", quoted) == payload


@pytest.mark.parametrize("cut", range(0, 420, 7))
def test_truncated_armour_is_reported_as_truncated(cut: int) -> None:
    text = armour("HIVE TEST", bytes(200))
    if cut >= len(text.rstrip()):
        return
    with pytest.raises(MalformedFrame, match=r"truncated|is missing|no content") as caught:
        unarmour("HIVE TEST", text[:cut])
    assert caught.value.hint


def test_each_kind_of_armour_damage_has_its_own_error() -> None:
    lines = armour("HIVE TEST", bytes(200)).splitlines()
    with pytest.raises(MalformedFrame, match="truncated"):
        unarmour("HIVE TEST", b"\n".join(lines[:3] + lines[4:]))
    with pytest.raises(MalformedFrame, match="altered"):
        unarmour("HIVE TEST", b"\n".join(lines).replace(b"AAAA", b"AAAB", 1))
    with pytest.raises(MalformedFrame, match="second line"):
        unarmour("HIVE TEST", b"\n".join([lines[0], b"bytes what", *lines[2:]]))
    with pytest.raises(MalformedFrame, match="exceeds"):
        unarmour("HIVE TEST", bytes(ARMOUR_BYTES_MAX + 1))
