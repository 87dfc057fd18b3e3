from hive.client.adapters.lost_edits import lost_lines


def test_a_displaced_edit_is_reported_until_it_is_made_again():
    versions = []

    def lost_after(id, supersedes, lines):
        versions.insert(0, {"id": id, "supersedes": supersedes, "text": "\n".join(lines)})
        return lost_lines(versions, lambda each: each["text"])

    assert lost_after("base", None, "ab") == lost_after("left", "base", "bc") == []
    assert lost_after("right", "base", "abd") == ["- a", "+ c"]
    assert lost_after("added", "right", "abcd") == ["- a"]
    assert lost_after("rewritten", "added", "x") == []
