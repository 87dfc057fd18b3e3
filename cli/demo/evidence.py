"""Demo step: a finding is corroborated, disputed and retracted, and a decision is flagged."""

from __future__ import annotations

from typing import Any, Final

from hive.testbed.federation import COMMONS, Federation
from hive.testbed.member import Member

from .stage import PATIENCE_S, Stage, require

NAMESPACE: Final = f"{COMMONS}/findings"
FINDING: Final = "Valve nine holds at 12 bar."
DECISION: Final = "Run the night shift at full pressure."
SPREAD_S: Final = PATIENCE_S
FIELDS: Final = ("subject", "relation", "object")
CHAIN: Final = tuple(
    dict(zip(FIELDS, fact.split(), strict=True))
    for fact in ("boiler has_part valve-9", "valve-9 has_part gasket-4", "R-17 recalls gasket-4")
)
PATTERNS: Final = ("boiler has_part+ ?part", "?notice recalls ?part")


def play(stage: Stage, federation: Federation) -> None:
    """Each organisation writes on its first node, and bell reads and watches."""
    stage.act(8, "evidence", "A finding is disputed and retracted, and a decision is flagged")
    acme, bell, corp = federation.writers

    def write(member: Member, operation: str, **arguments: Any) -> str:
        id: str = member.call(operation, **arguments)["id"]
        with stage.busy(f"{member.name} writes"):
            federation.wait(lambda x: bool(x.held(id)), federation.members, "to get it", SPREAD_S)
        return id

    def hit(question: str) -> dict[str, Any]:
        first: dict[str, Any] = bell.call("recall", text=question, prefix=NAMESPACE)["hits"][0]
        return first

    watch = {"query": "valve nine", "prefix": NAMESPACE}
    cursor = bell.call("changes", **watch)["cursor"]
    finding = write(acme, "remember", text=FINDING, namespace=NAMESPACE)
    write(bell, "confirm", id=finding, because="our test agrees")
    write(bell, "remember", text=DECISION, namespace=NAMESPACE, parents=[finding], kind="decision")
    write(corp, "dispute", id=finding, because="it leaked at 9 bar")
    found = hit("does valve nine hold?")
    sides = [each["org_name"] for key in ("confirmed_by", "disputed_by") for each in found[key]]
    require((found["id"], sides) == (finding, ["bell", "corp"]), f"the hit names {sides}")
    stage.good(f'acme: "{FINDING}" Confirmed by bell; disputed by corp: it leaked at 9 bar')

    write(acme, "kg_invalidate", id=finding, reason="the gauge was faulty")
    flags = [(each["id"], each["state"]) for each in hit("night shift").get("rests_on", ())]
    require(flags == [(finding, "invalidated")], "the decision is not flagged")
    stage.good(f'acme retracts it, and "{DECISION}" now says that its source is invalidated')
    heard = [each["event"] for each in bell.call("changes", cursor=cursor, **watch)["changes"]]
    require(heard == ["memory", "confirmation", "dispute", "retraction"], f"it heard {heard}")
    stage.good(f'a watch for "valve nine" on {bell.name} heard: {", ".join(heard)}')
    _ask_pattern(stage, federation)


def _ask_pattern(stage: Stage, federation: Federation) -> None:
    """Each organisation knows one link of the chain, and bell asks for all of it."""
    links = zip(federation.writers, CHAIN, strict=True)
    ids = [member.call("link", namespace=NAMESPACE, **link)["id"] for member, link in links]
    bell = federation.writers[1]
    with stage.busy("each organisation writes a link"):
        federation.wait(lambda x: all(map(x.held, ids)), federation.members, "to get it", SPREAD_S)
    found = bell.call("kg_match", match=PATTERNS, proof=True, prefix=NAMESPACE)
    is_right = (found["rows"], found["proofs"]) == ([["gasket-4", "R-17"]], [ids])
    require(is_right, f"the patterns gave {found['rows']}")
    stage.good(f"bell asks {', '.join(PATTERNS)}: {', '.join(found['rows'][0])}")
    for link in found["links"]:
        fact = " ".join(link[field] for field in FIELDS)
        stage.say(f"  proof {link['id'][:12]}: {fact}, signed by {link['org_name']}")
