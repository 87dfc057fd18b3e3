from __future__ import annotations

from cli.demo.corpus import texts


def test_corpus_is_real_text_without_repeats() -> None:
    found = texts(300)
    assert len({each.text for each in found}) == 300
    assert all(each.text.startswith(each.question) for each in found)
