"""Reads graphs with questions whose answers are paths.

A folder may hold, at any depth:

- `PathQuestion` and `WC2014` from github.com/zmtkeke/IRN, which come with questions;
- `yago` from github.com/soledad921/ATISE (YAGO11k), whose questions come from a template;
- files `NAME.graph.json` with `links` (triples) and `sets`. Each set is a list of questions with
  `text` and `paths`. A path is an entity and then relations, where `_inverse` ends a backward one.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from hive.decoding import decode_text
from hive.errors import ConfigError
from hive.graph.model import Fact, checked_fact, parse_time

INVERSE: Final = "_inverse"
_IRN_SETS: Final = {
    "2H-kb.txt": {"PathQuestion, 2 steps": "PQ-2H.txt"},
    "3H-kb.txt": {"PathQuestion, 3 steps": "PQ-3H.txt"},
    "PQL2-KB.txt": {"PathQuestion-Large, 2 steps": "PQL-2H.txt"},
    "WC2014.txt": {"WorldCup, 2 steps": "WC-P2.txt", "WorldCup, 2 entities": "WC-C.txt"},
}
_YAGO_PLAYS_FOR: Final = "2"


class GraphQuestion(NamedTuple):
    """Its answers are the entities to which every path leads."""

    text: str
    paths: Sequence[Sequence[str]]
    valid_at_ms: int | None = None


class GraphSets(NamedTuple):
    facts: list[Fact]
    sets: dict[str, list[GraphQuestion]]


def read_graphs(place: Path) -> Iterator[GraphSets]:
    """The graphs in a folder, or the one in a file."""
    for file in sorted(place.rglob("*")) if place.is_dir() else [place]:
        try:
            if file.name in _IRN_SETS:
                yield _read_irn(file)
            elif file.match("yago/triple2id.txt"):
                yield _read_yago(file)
            elif file.name.endswith(".graph.json"):
                yield _read_json(file)
        except (OSError, ValueError, LookupError, TypeError, AttributeError) as error:
            hint = "`hive bench quality --help` describes the formats"
            raise ConfigError(f"cannot read the graph {file}: {error!r}", hint=hint) from None


def _read_json(file: Path) -> GraphSets:
    document = json.loads(file.read_bytes())
    sets = {
        title: [_json_question(question["text"], question["paths"]) for question in questions]
        for title, questions in document["sets"].items()
    }
    return GraphSets([checked_fact(*link) for link in document["links"]], sets)


def _json_question(text: str, paths: list[list[str]]) -> GraphQuestion:
    if not (paths and all(paths)):
        raise ValueError(f"the question {text!r} has no path")
    return GraphQuestion(str(text), [[str(part) for part in path] for path in paths])


def _read_irn(file: Path) -> GraphSets:
    facts = list(dict.fromkeys(_irn_fact(*row) for row in _rows(file)))
    sets = {}
    for title, name in _IRN_SETS[file.name].items():
        distinct = {row[0]: row[2] for row in _rows(file.with_name(name))}
        sets[title] = [
            GraphQuestion(_spaced(text), [_irn_path(path) for path in paths.split("*")])
            for text, paths in distinct.items()
        ]
    if players := [fact.subject for fact in facts if fact.relation == "plays_in_club"]:
        sets["WorldCup, 1 step (template)"] = [
            GraphQuestion(f"Which club does {player} play for?", [[player, "plays_in_club"]])
            for player in players
        ]
    return GraphSets(facts, sets)


def _irn_fact(subject: str, relation: str, object: str) -> Fact:
    if relation.endswith(INVERSE):
        return _irn_fact(object, relation.removesuffix(INVERSE), subject)
    return Fact(_spaced(subject), relation, _spaced(object))


def _irn_path(text: str) -> list[str]:
    start, *steps = text.partition("#<end>")[0].split("#")
    return [_spaced(start), *steps[::2]]


def _read_yago(file: Path) -> GraphSets:
    names = {row[1]: _spaced(row[0].strip("<>")) for row in _rows(file.with_name("entity2id.txt"))}
    facts = []
    seasons = set()
    for player, relation, club, start, end in _rows(file):
        first = start[:4]
        last = end[:4]
        if relation == _YAGO_PLAYS_FOR and (first + last).isdigit() and first <= last:
            until = str(int(last) + 1)
            facts.append(checked_fact(names[player], "playsFor", names[club], first, until))
            seasons.add((facts[-1].object, parse_time(f"{first}-06", "start")))
    questions = [
        GraphQuestion(f"Who plays for {club}?", [[club, f"playsFor{INVERSE}"]], at_ms)
        for club, at_ms in sorted(seasons)
    ]
    return GraphSets(facts, {"YAGO, 1 dated step (template)": questions})


def _rows(file: Path) -> list[list[str]]:
    lines = decode_text(file.read_bytes()).replace("\r\n", "\n").split("\n")
    return [line.split("\t") for line in lines if line]


def _spaced(name: str) -> str:
    return " ".join(name.replace("_", " ").split())
