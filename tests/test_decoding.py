import pytest

from hive.decoding import decode_text, line_of


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("named", [None, "cp1252"])
def test_a_byte_order_mark_decides_and_is_removed(encoding, named):
    assert decode_text("\ufeffZoë".encode(encoding), named) == "Zoë"


def test_without_a_mark_nothing_is_guessed():
    assert decode_text(b"a\0b\0") == "a\0b\0"
    assert decode_text(b"Zo\xeb", "cp1252") == "Zoë"
    with pytest.raises(UnicodeDecodeError) as caught:
        decode_text(b"\xef\xbb\xbfa\n\xeb")
    assert line_of(caught.value) == 2
