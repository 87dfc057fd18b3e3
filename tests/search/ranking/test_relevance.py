"""Which hits concern a prompt. The examples are model-labelled."""

from collections import Counter

import pytest

from hive.search.ranking.relevance import (
    Candidate,
    Comparison,
    Statistics,
    queries_of,
    searched_text,
)
from hive.search.text.analysis import plain_terms

SUMMARY = """Overview of the warehouse service, which reserves stock and prints shipping labels.
- Added retry limits
- Rollout plan
- Never force push
- Parcels above thirty kilograms go to the freight carrier"""
GERMAN = (
    "Die Rechnungen werden am ersten Werktag erzeugt und danach an die Buchhaltung geschickt. "
    "Wenn ein error auftritt, prüft Stripe den webhook erneut, bevor jemand von Hand eingreift."
)
SPANISH = "Lo que hay que hacer con las facturas es que no se borren, porque son para el auditor."
UV = "Please use uv, not pip, and never sudo."
KAFKA = "Kafka brokers restart on Sundays"


def matches(prompt, text, others=(), copy_count=0):
    """Of one hit, in a store that also has its copies and the other texts."""
    store = [*[text] * (1 + copy_count), *others]
    frequencies = Counter(term for stored in store for term in set(plain_terms(stored)))
    comparison = Comparison(queries_of(prompt), [Candidate("", text, copy_count)])
    return comparison.matches(Statistics(len(store), frequencies))


@pytest.mark.parametrize(
    ("text", "prompt", "is_relevant"),
    [
        (SUMMARY, "fine, go ahead with the plan", False),
        (SUMMARY, "limit the width of the sidebar", False),
        (SUMMARY, "force push this branch", True),
        (SUMMARY, "which carrier takes heavy parcels?", True),
        (UV, "that did not work, try again", False),
        (UV, "install requests with uv", True),
        (UV, "never mind, commit it please", False),
        (GERMAN, "I still get that error", False),
        (GERMAN, "the Stripe webhook error", True),
        (GERMAN, "Wann werden die Rechnungen erzeugt?", True),
        (GERMAN, "zeige die Rechnungen der Buchhaltung", True),
        (SPANISH, "no, lo que hay que hacer es que se vea el menú", False),
        (SPANISH, "envía las facturas al auditor", True),
        (
            "The Stripe webhook retries for a day.",
            "¿por qué falla el webhook de Stripe?",
            True,
        ),
        ("数据库迁移必须先在测试环境执行。", "执行数据库迁移", True),
        ("数据库迁移必须先在测试环境执行。", "把按钮的颜色改成蓝色", False),
        ("Миграции базы данных запускают только ночью.", "запусти миграцию базы", True),
        ("Миграции базы данных запускают только ночью.", "только не надо это менять", False),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_memory_needs_more_than_one_common_word_in_any_language(text, prompt, is_relevant):
    assert bool(matches(prompt, text)) == is_relevant


def test_one_shared_word_is_enough_only_if_no_other_statement_has_it():
    prompt = "upgrade Kafka"
    assert matches(prompt, KAFKA)
    assert matches(prompt, KAFKA, copy_count=2)
    assert not matches(prompt, KAFKA, ["Franz Kafka lived in Prague"])
    assert matches("upgrade the Kafka brokers", KAFKA, ["Franz Kafka lived in Prague"])


def test_words_that_most_of_the_store_has_count_little():
    prompt = "restart the brokers"
    assert matches(prompt, KAFKA, [f"Shelf {n} is counted" for n in range(300)])
    assert not matches(prompt, KAFKA, [f"Broker {n} had a restart" for n in range(300)])


def test_a_memory_that_the_index_lacks_scores_as_if_it_were_indexed():
    prompt = "restart the brokers"
    comparison = Comparison([prompt], [Candidate("", KAFKA)])
    assert comparison.matches(Statistics(0, Counter())) == matches(prompt, KAFKA) != []


def test_an_item_needs_rarer_words_than_a_whole_memory():
    rules = "\n".join([SUMMARY, *(f"- Shelf {n} is counted weekly" for n in range(40))])
    prompt = "force push this branch"
    others = ["Push the trolley", "Force the lock"]
    assert matches(prompt, rules)
    assert matches(prompt, "Never force push", others)
    assert not matches(prompt, rules, others)


def test_the_end_of_a_long_sentence_is_searched():
    sentence = f"{'as discussed with them, ' * 40}restart the brokers"
    for prompt in (sentence, f"{KAFKA}.\n{sentence}"):
        assert "restart the brokers" in searched_text(queries_of(prompt))


def test_a_list_names_its_relevant_items():
    (match,) = matches("force push this branch", SUMMARY)
    assert match.items == ["- Never force push"]
