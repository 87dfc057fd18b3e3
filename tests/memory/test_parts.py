import pytest

from hive.memory.parts import PARTS_FIELD, item_key, parts_prefix, position_of

KIND = "langgraph.store"
NAMESPACE = f"acme/{KIND}"


@pytest.mark.parametrize("key", ["diet", "a/1", "two\nlines", "a\x001/"])
def test_a_head_and_its_parts_belong_to_one_item(key):
    prefix = parts_prefix(key) + "f" * 32 + "/"
    assert item_key(NAMESPACE, KIND, key) == key
    assert item_key(NAMESPACE, f"{KIND}.part", f"{prefix}2") == key
    assert position_of(key, {PARTS_FIELD: [prefix, 2]}) == (prefix, 0)
    assert position_of(f"{prefix}2", {}) == (prefix, 2)


def test_other_memories_belong_to_no_item():
    assert item_key(NAMESPACE, "note", "diet") is None
    assert item_key(NAMESPACE, f"{KIND}.part", "diet") is None
    assert position_of("diet", {PARTS_FIELD: ["prefix", "2"]}) is None
