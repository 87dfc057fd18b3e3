"""Generates templated records, such as logs and tickets, with list questions and findings."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.wire.randomness import Stream

from .question_sets import Collection, Question, Text

RECORD_COUNT: Final = 3_000
_SITES: Final = "Oslo Lyon Porto Graz Turin Ghent Malmo Leeds Basel Riga".split()  # noqa: SIM905
_PEOPLE: Final = "Ann Bo Carla Dev Emil Fay Gus Hana".split()  # noqa: SIM905
_TEMPLATES: Final = (
    (
        "Batch {n} of the {thing} from {site} is recalled",
        "Which batches of {thing} from {site} are recalled?",
        ("brake pads", "brake discs", "wiper blades", "fuel filters"),
    ),
    (
        "Order {n}: {m} boxes of {thing} shipped to {site}, signed by {person}",
        "orders of {thing} shipped to {site}",
        ("brake pads", "brake discs", "air filters", "fuel filters"),
    ),
    (
        "Ticket OPS-{n}: {thing} in the {site} office, assigned to {person}",
        "Which tickets report a {thing} in {site}?",
        ("printer jam", "network outage", "power outage", "broken badge reader"),
    ),
    (
        "10:{m} ERROR {thing} service in {site}: request {n} timed out",
        "{thing} errors in {site}",
        ("billing", "search", "login", "printer"),
    ),
    (
        "{site} {thing} pressure reading {m} bar at hour {n}, normal",
        "What are the pressure readings of the {site} {thing}?",
        ("pump", "boiler", "compressor"),
    ),
)
_FINDINGS: Final = {
    "pump": "A cracked seal lets water out of the pump in {site}, so we must replace part 4471",
    "boiler": "According to the fitter, scale has nearly blocked the boiler that heats {site}",
    "compressor": "In {site} the belt of the compressor slips whenever the hall gets very cold",
}


def templated_records(count: int) -> tuple[Collection, list[Question], list[Question]]:
    """The records in order of subject, with list questions; then questions for single texts.

    These ask for a finding among routine readings, and for a ticket by its number.
    """
    stream = Stream(b"hive/bench", "records")

    def pick(among: Sequence[str]) -> str:
        return among[stream.bits(32) % len(among)]

    rows = []
    for n in range(count):
        text, question, things = _TEMPLATES[n % len(_TEMPLATES)]
        subject = {"thing": pick(things), "site": pick(_SITES)}
        text = text.format(n=1_000 + n, m=10 + stream.bits(5), person=pick(_PEOPLE), **subject)
        rows.append((subject["site"], question.format(**subject), text))
    texts, answers = list[Text](), dict[str, set[int]]()
    for _, question, text in sorted(rows):
        answers.setdefault(question, set()).add(len(texts))
        texts.append(Text(text))
    findings = []
    for site in _SITES:
        for thing, text in _FINDINGS.items():
            question = f"What is wrong with the {thing} in {site}?"
            findings.append(Question(question, frozenset([len(texts)])))
            texts.append(Text(text.format(site=site)))
    lookups = [
        Question(f"Who is fixing the outage in {each.text.split()[1][:-1]}?", frozenset([number]))
        for number, each in enumerate(texts)
        if each.text.startswith("Ticket")
    ]
    lists = [Question(text, frozenset(numbers)) for text, numbers in answers.items()]
    return Collection(texts, lists), findings, lookups[::20]
