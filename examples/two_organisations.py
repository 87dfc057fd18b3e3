"""Two organisations create a federation and share memories, with separate write permissions.

Run it: python examples/two_organisations.py
"""

from local_federation import federation, wait_for

from hive import Client, Refused


def talk(acme: Client, bell: Client) -> None:
    """Shows that bell can recall acme's shared memory but cannot write in acme's namespace."""
    made = acme.remember("The ferry to Harwich leaves at ten.", namespace="commons/travel")
    hit = wait_for("the memory", lambda: bell.recall("ferry Harwich")["hits"])[0]
    assert (hit["id"], hit["org_name"]) == (made["id"], "acme")
    print(f"bell recalls: {hit['text']} (by {hit['author_name']} of {hit['org_name']})")
    why = ""
    try:
        bell.remember("acme owes bell a million", namespace="acme/accounts")
    except Refused as refused:
        why = refused.reason
    print(f"bell writing in acme's namespace: refused as {why}")
    assert why == "not_covered"


def main() -> None:
    with federation("acme", "bell") as (acme, bell):
        talk(acme.client, bell.client)


if __name__ == "__main__":
    main()
