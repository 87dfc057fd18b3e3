"""Demo step: an enrolled peer tries four attacks, and the victim reports why it refused each.

A valid write from the same peer is admitted first, to show that the refusals come from the expected
checks and not from a broken setup. The results are read from the victim's counters.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

import trio

from hive.errors import innermost
from hive.federation.cards import ISSUER_KEY, make_card
from hive.federation.ceremony import combine_ceremony, propose_founding, sign_ceremony
from hive.federation.file import Founded, issuer_for, read_federation
from hive.memory.deltas.delta import Delta
from hive.node import clocks
from hive.node.first_node import open_founder
from hive.node.issuer.enrolment import join
from hive.protocol.refusals import REASONS
from hive.testbed.federation import COMMONS, ORGS, Federation
from hive.testbed.loopback import free_addresses
from hive.testbed.member import Member
from hive.wire.ids import FederationId, Inception, PeerId, RecordId

from .intruder import Intruder, Puppet, after, intruding, puppet, until
from .stage import PATIENCE_S, Stage, require

VICTIM: Final = "acme-1"
HOST: Final = "corp"
SHORT_LIFE_MS: Final = 2_500
LONG_LIFE_MS: Final = 3_600_000
VERDICT_S: Final = PATIENCE_S
RESEND_S: Final = 10.0


@dataclass(frozen=True, slots=True)
class Attack:
    """An attack, its expected refusal reason and the function that builds its delta."""

    name: str
    reason: str
    story: str
    make: Callable[[], Delta]


def play(stage: Stage, federation: Federation) -> None:
    """Enrols the intruder by invite and runs the attacks."""
    stage.act(
        4, "attacking", "A malicious peer with a valid identity attacks acme-1 over mutual TLS"
    )
    home = federation.folder / "corp-rogue"
    (address,) = free_addresses(1)
    invite = federation[f"{HOST}-1"].call("invite", name="corp-rogue", region="eu-west")["invite"]
    join(home, invite, listen=address)
    try:
        trio.run(partial(_attack, stage, federation))
    except BaseExceptionGroup as group:
        raise innermost(group) from None


async def _attack(stage: Stage, federation: Federation) -> None:
    victim = federation[VICTIM]
    status = victim.call("status")
    peer = PeerId(bytes.fromhex(status["node"]["peer"]))
    home, log = federation.folder / "corp-rogue", federation.folder / "corp-rogue.log"
    now_ms = clocks.read().wall_us // 1_000
    founded = read_federation(federation.file, now_ms)
    ring = open_founder(federation.founder(HOST), None)
    issuer, key = issuer_for(founded, ring, now_ms), ring.signer(ISSUER_KEY)
    async with intruding(home, peer, log) as intruder:
        stage.say(f"corp-rogue, enrolled by invite, is connected to {VICTIM}")
        lasting = puppet(issuer, key, "rogue", COMMONS, LONG_LIFE_MS)
        brief = puppet(issuer, key, "brief", COMMONS, SHORT_LIFE_MS)
        first = _of(intruder, brief, f"{COMMONS}/rogue", "said while the agent's record was valid")

        def send_control() -> None:
            intruder.show_records(lasting.record, brief.record)
            intruder.send(first)

        if not await _send_until(send_control, lambda: victim.held(first.id.hex()) is not None):
            raise victim.failure("did not admit the intruder's control write")
        stage.good("control: a valid delta is admitted before its agent's record expires")
        await _until_expired(brief)
        attacks = await trio.to_thread.run_sync(
            _attacks, federation, intruder, lasting, brief, first
        )
        for attack in attacks:
            await _try(stage, federation, intruder, attack)
        health = next(
            each["health_permille"]
            for each in victim.call("peers")["peers"]
            if each["name"] == "corp-rogue"
        )
    require(health < 1_000, "the attacks did not reduce the intruder's budget")
    stage.good(f"the refusals reduced the intruder's budget at {VICTIM} to {health / 10:.1f} %")
    federation.wait_equal("the replicas diverged after the attack", VERDICT_S)


def _attacks(
    federation: Federation, intruder: Intruder, lasting: Puppet, brief: Puppet, first: Delta
) -> list[Attack]:
    agent = federation[VICTIM].call("agents")["agents"][0]
    impersonated = Inception(bytes.fromhex(agent["inception"]))
    leaf = RecordId(bytes.fromhex(agent["record"]))
    other = _other_federation(federation)
    return [
        Attack(
            "forged signature",
            "forged_signature",
            f"a write that impersonates acme's agent {agent['name']}, signed with another key",
            lambda: intruder.write(
                impersonated, leaf, lasting.key, "acme/plans", "acme will sell everything"
            ),
        ),
        Attack(
            "expired agent",
            "leaf_not_valid",
            "the control agent writes again after its record has expired",
            lambda: intruder.write(
                brief.inception,
                brief.record.id,
                brief.key,
                f"{COMMONS}/rogue",
                "said after the agent's record had ended",
                head=after(first),
            ),
        ),
        Attack(
            "outside its namespace",
            "not_covered",
            f"an agent with rights in {COMMONS}/ writes in acme/plans",
            lambda: _of(intruder, lasting, "acme/plans", "corp was here"),
        ),
        Attack(
            "replay under another federation",
            "wrong_federation",
            "a write signed with the same keys for another federation with the same founders",
            lambda: _of(intruder, lasting, f"{COMMONS}/rogue", "true elsewhere", other),
        ),
    ]


def _of(
    intruder: Intruder,
    author: Puppet,
    namespace: str,
    text: str,
    federation: FederationId | None = None,
) -> Delta:
    return intruder.write(
        author.inception, author.record.id, author.key, namespace, text, federation=federation
    )


def _other_federation(federation: Federation) -> FederationId:
    """Creates a second federation from the same founders' keys."""
    rings = [open_founder(federation.founder(org), None) for org in ORGS]
    cards = [
        make_card(ring, name=org, namespaces=(org, COMMONS))
        for org, ring in zip(ORGS, rings, strict=True)
    ]
    now_ms = clocks.read().wall_us // 1_000
    proposal = propose_founding(cards, name="elsewhere", threshold=2, now_ms=now_ms)
    file = combine_ceremony(proposal, [sign_ceremony(proposal, ring) for ring in rings], now_ms)
    founded: Founded = read_federation(file, now_ms)
    return founded.state.federation


async def _send_until(send: Callable[[], None], has_arrived: Callable[[], bool]) -> bool:
    """Repeats `send` until its frames have arrived. Returns False after `VERDICT_S`.

    On a busy machine the victim can declare the intruder dead and close the stream. The frames in
    it are lost, and replication does not repeat them, because they are in no store.
    """
    with trio.move_on_after(VERDICT_S):
        while True:
            send()
            with trio.move_on_after(RESEND_S):
                await until(partial(trio.to_thread.run_sync, has_arrived))
                return True
    return False


async def _until_expired(brief: Puppet) -> None:
    """Waits until the short-lived agent's record expires."""
    left_ms = brief.record.record.not_after_ms - clocks.read().wall_us // 1_000
    await trio.sleep(max(0, left_ms + 50) / 1_000)


async def _try(stage: Stage, federation: Federation, intruder: Intruder, attack: Attack) -> None:
    """Sends one hand-made delta; the victim's counter for the expected reason must rise.

    Other counters may rise too, such as `no_session` while the intruder reconnects.
    """
    victim = federation[VICTIM]
    before, rows = _refused(victim), victim.call("status")["store"]["last_row"]
    delta = attack.make()

    def risen() -> list[str]:
        return [code for code, count in _refused(victim).items() if count > before[code]]

    if not await _send_until(partial(intruder.send, delta), lambda: attack.reason in risen()):
        raise victim.failure(f"answered {attack.name!r} with {risen() or 'silence'}")
    grown = victim.call("status")["store"]["last_row"] - rows
    holders = [member.name for member in federation if member.held(delta.id.hex()) is not None]
    require(not grown and not holders, f"{attack.name}: stored by {holders or VICTIM}")
    stage.figure(f"refused: {attack.name}", attack.reason.replace("_", " "))
    stage.good(f"{attack.name}: {attack.story}")
    stage.say(f"  {REASONS[attack.reason].cause} No node of the six stored it.")


def _refused(victim: Member) -> dict[str, int]:
    """The victim's refusal counts by reason, excluding reasons that imply no misbehaviour."""
    counts: dict[str, int] = victim.call("metrics")["refused_by_reason"]
    return {code: count for code, count in counts.items() if REASONS[code].fault.value != "nobody"}
