import json

from hypothesis import given, settings
from hypothesis import strategies as st

from cli.mcp import jsonc

VALUES = st.recursive(
    st.sampled_from([0, 1, True, None, "// a", '"/*']),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from("abc"), inner),
    max_leaves=6,
)


@settings(max_examples=80)
@given(VALUES, VALUES, st.sampled_from([" // note\n", " /* note */ "]))
def test_an_edit_gives_the_value_and_keeps_every_comment(old, new, comment):
    text = json.dumps({"a": [old], "b": 1}, indent=0).replace("\n", comment)
    changed = jsonc.edited(text, wanted := {"a": [new, old], "c": new})
    assert jsonc.loads(changed) == wanted
    assert changed.count("note") == text.count("note")
