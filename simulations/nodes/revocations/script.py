"""Draws the script of a seed: revocations, each followed by an event that could undo it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeVar

from hive.wire.randomness import Stream

from ..features import ClientSettings
from ..script import CHOICES, Step

T = TypeVar("T")
ISSUERS: Final = ("acme-1", "bell-1", "cora-1")


def draw_revocation_script(seed: bytes, settings: ClientSettings) -> tuple[Step, ...]:
    """A script has the operators' procedures and then `length` episodes. The last is a move, which
    takes an organisation away."""
    stream, steps = Stream(seed, "revocations"), list[Step]()

    def pick(options: Sequence[T]) -> T:
        return options[stream.below(len(options))]

    def add(node: str, verb: str, **options: str) -> None:
        steps.append(Step(len(steps) + 1, node, verb, options))

    def revoke_some(node: str, *verbs: str) -> None:
        for verb in verbs:
            add(node, "enrol")
            if stream.below(3):
                add(node, "back-up-issuer")
            add(node, verb)

    procedures = Stream(seed, "procedures")

    def option(name: str) -> str:
        return CHOICES[name][procedures.below(len(CHOICES[name]))]

    add(ISSUERS[0], "become-standby")
    add(ISSUERS[0], "recover", order=option("order"), lost=option("lost"))
    add(ISSUERS[0], "erase-unseen", cause=option("cause"))
    add(ISSUERS[0], "recover-by", method=option("method"), order=option("order"))
    add(ISSUERS[0], "back-up-issuer")
    first = stream.below(3)
    for turn in range(first, first + settings.length - 1):
        if turn % 3 == 0:
            add(ISSUERS[0], "remove-holder", days=pick(("50", "100")))
        elif turn % 3 == 1:
            add(ISSUERS[0], "expel-offline")
        else:
            node, extra = pick(ISSUERS), pick(((), ("revoke-laptop",), ("revoke-laptop-agent",)))
            revoke_some(node, *extra, "revoke-laptop")
            add(node, "lose-disk", days=pick(("0", "2")), confirm=pick(CHOICES["confirm"]))
    node = pick(ISSUERS[1:])
    revoke_some(node, *pick(((), ("revoke-laptop",))), "revoke-laptop-agent")
    add(node, "move")
    return tuple(steps)
