"""Has release 0.7 build a team with a server, relocated projects and a shared graph.

The homes are `ann`, the founder, her server `hub`, and `bob`. The projects are recorded as in
`project_states.py`:

    shop   shared with bob and the server. Both people wrote links and aliases there
    blog   shared, and then stopped by both
    wiki   shared, stopped and resumed by both

`digests` has the digest of each as-of query of the graph, by its command line.
"""

from datetime import UTC, datetime
from pathlib import Path

from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import (
    PEOPLE,
    Colleagues,
    in_clone,
    make_clones,
    run_steps,
    texts,
)
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive

HOMES = (*PEOPLE, "hub")
PROJECTS = ("shop", "blog", "wiki")
FIRST_WRITES = """
kg entity Acme --alias 'Acme Ltd' --home ann
kg link Alice works_at 'Acme Ltd' --valid-from 2021-03-01 --home ann
kg link Acme based_in Rotterdam --home ann
kg link ACME owns Pumps --home ann
kg link Acme based_in Rotterdam --home bob
kg link alice works_at Bell --valid-from 2023-01-01 --home bob
kg link Alice worksAt Corp --home bob
kg link Zoë knows Alice --home bob
kg link Zoe knows Bell --home ann
kg link Acme based_in Delft --valid-until 2020-01-01 --home bob
""".strip().splitlines()
QUERIES = """
kg query Alice
kg query Alice --depth 3 --direction both
kg query Alice --depth 3 --direction both --follow --include-invalidated
kg query Alice --relation works_at --follow --valid-at 2023-06-01
kg query Acme --direction both --count 2
kg query Zoe --follow
kg query Rotterdam
kg timeline Acme
kg paths Zoë Rotterdam
kg paths Bell Pumps --follow
kg contradictions
kg contradictions --follow --between-orgs
""".strip().splitlines()


def _add_server(folder, address):
    invite = in_clone(folder, "ann", "shop", f"mcp share hub --at {address} --yes")
    line = f"join {invite['invite']} --home hub --listen {address}"
    asked = hive(f"{line} --no-wait")
    hive(f"org approve hub --fingerprint {asked['fingerprint']} --home ann")
    hive(line)


def _digests_now(namespace):
    now = datetime.now(UTC).isoformat()  # noqa: TID251 (the nodes' clock)

    def digests(home):
        lines = [f"{query} --prefix {namespace} --as-of {now}" for query in QUERIES]
        return {line: hive(f"{line} --home {home}")["digest"] for line in lines}

    eventually(lambda: digests("ann") == digests("bob") == digests("hub"))
    return digests("ann")


def _write_graph(namespace):
    ids = [hive(f"{line} --namespace {namespace}")["id"] for line in FIRST_WRITES]
    before = _digests_now(namespace)
    hive(f"kg invalidate {ids[1]} --valid-until 2024-07-01 --home ann")
    hive(f"kg merge ACME Acme --namespace {namespace} --home ann")
    hive(f"dispute {ids[3]} --because 'It sold them' --home bob")
    hive(f"confirm {ids[2]} --home bob")
    return before | _digests_now(namespace)


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    colleagues = Colleagues()
    addresses = colleagues.addresses | {"hub": free_addresses(1)[0]}
    with Federation(Path.cwd(), {}) as nodes:
        for person in PEOPLE:
            make_clones(person)
            hive(f"init --home {person} --listen {addresses[person]} --upgraded --outbox")
            nodes.start(person)
            hive(f"remember 'A personal note of {person}' --home {person}")
        made = {project: run_steps(colleagues, project) for project in PROJECTS}
        _add_server(colleagues.folder, addresses["hub"])
        nodes.start("hub")
        made["digests"] = _write_graph(made["shop"]["ann"]["now"]["namespace"])
        for person in PEOPLE:
            made["shop"][person]["status"] = colleagues.status(person, "shop")
        for home, address in addresses.items():
            made[home] = {"address": address, "memories": texts(home)}
    return made
