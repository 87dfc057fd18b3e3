"""Two organisations corroborate a finding, a third disputes it, and a retraction flags a decision.

Run it: python examples/disputed_finding.py
"""

from local_federation import federation

from hive import Client

SHARED = "commons/plant"


def talk(acme: Client, bell: Client, corp: Client) -> None:
    # Each watch yields the next relevant event, so it also says when a write has arrived.
    watches = [each.watch("valve nine", prefix=SHARED) for each in (acme, bell, corp)]

    def arrives(event: str) -> None:
        assert [next(each)["event"] for each in watches] == [event] * 3

    finding = acme.remember("Valve nine holds at 12 bar.", namespace=SHARED)["id"]
    arrives("memory")
    bell.confirm(finding, "our test agrees")
    arrives("confirmation")
    decision = bell.remember(
        "Run the night shift at full pressure.", parents=[finding], kind="decision"
    )["id"]
    corp.dispute(finding, "it leaked at 9 bar")
    arrives("dispute")

    hit = acme.recall("does valve nine hold?")["hits"][0]
    (confirmation,), (dispute,) = hit["confirmed_by"], hit["disputed_by"]
    print(f"{hit['org_name']}: {hit['text']}")
    print(f"  confirmed by {confirmation['org_name']}: {confirmation['reason']}")
    print(f"  disputed by {dispute['org_name']}: {dispute['reason']}")

    acme.kg_invalidate(finding, reason="the gauge was faulty")
    arrives("retraction")
    (affected,) = bell.dependents(finding, kind="decision")["dependents"]
    (source,) = bell.get(decision)["rests_on"]
    print(f"bell's decision: {affected['text']}")
    print(f"  rests on a memory that was {source['state']}: {source['reason']}")
    assert (affected["id"], source["id"], source["state"]) == (decision, finding, "invalidated")


def main() -> None:
    with federation("acme", "bell", "corp") as (acme, bell, corp):
        talk(acme.client, bell.client, corp.client)


if __name__ == "__main__":
    main()
