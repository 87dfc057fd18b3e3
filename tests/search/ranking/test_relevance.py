"""Which hits concern a prompt. The examples are model-labelled."""

import pytest

from hive.search.ranking.relevance import SCORE_MIN, Candidate, matches

SUMMARY = """Overview of the warehouse service, which reserves stock and prints shipping labels.
- Added retry limits
- Rollout plan
- Never force push
- Parcels above thirty kilograms go to the freight carrier"""
GERMAN = (
    "Die Rechnungen werden am ersten Werktag erzeugt und danach an die Buchhaltung geschickt. "
    "Wenn ein error auftritt, prüft Stripe den webhook erneut, bevor jemand von Hand eingreift."
)


@pytest.mark.parametrize(
    ("text", "prompt", "is_relevant"),
    [
        (SUMMARY, "fine, go ahead with the plan", False),
        (SUMMARY, "limit the width of the sidebar", False),
        (SUMMARY, "force push this branch", True),
        (SUMMARY, "which carrier takes heavy parcels?", True),
        (GERMAN, "I still get that error", False),
        (GERMAN, "the Stripe webhook error", True),
        (GERMAN, "Wann werden die Rechnungen erzeugt?", True),
        (GERMAN, "zeige die Rechnungen", True),
        ("数据库迁移必须先在测试环境执行。", "执行数据库迁移", True),
    ],
    ids=lambda value: str(value)[:20],
)
def test_one_common_word_does_not_make_a_strong_hit_relevant(text, prompt, is_relevant):
    assert bool(matches(prompt, [Candidate("", text, True)], SCORE_MIN)) == is_relevant
