"""`plain` gives a caller in this process an answer of built-in types that shares nothing."""

from hive.memory.stored_text import TextSource, parts_of, plain, sources_in, stored

SOURCE = TextSource(b"i" * 32, "acme/notes")


def test_a_plain_answer_has_no_stored_text_and_shares_no_part():
    chain = [{"kind": "root", "name": "acme"}]
    cited = [{"text": stored("a source", SOURCE)}]
    memory = {"text": stored("a note", SOURCE), "chain": chain, "cited_by": cited, "tags": []}
    answer = [memory | {"metadata": stored(metadata, SOURCE)} for metadata in ({}, {"n": [1]})]
    copy = plain(answer)
    assert copy == answer
    assert not sources_in(copy)
    parts = [*parts_of(copy), *(each[name] for each in copy for name in ("chain", "tags"))]
    assert {type(part) for part in parts} == {dict, list}
    assert len({id(part) for part in (*parts, chain, *chain)}) == len(parts) + 2
