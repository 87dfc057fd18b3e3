"""Node processes in network namespaces, by default twenty in one cell."""

from contextlib import contextmanager

from tests.network.network_federation import Federation
from tests.support.cli.shell import done
from tests.support.network.network_hosts import network, place
from tests.support.node.node_world import found

NODE_COUNT = 20
ORG_NAMES = ("acme", "bell", "corp", "dune", "echo")


@contextmanager
def many_nodes(
    folder,
    launcher,
    *,
    org_count,
    node_count=NODE_COUNT,
    has_log=True,
    regions=("eu-west",),
    preset="lan",
    delay_us=(),
):
    """A `Federation` whose nodes can all write. With a log, `acme-1` is its only voter.

    Organisations and regions are assigned in turn. The network has room for one more host.
    """
    orgs = ORG_NAMES[:org_count]
    places = [place(number, regions[number % len(regions)]) for number in range(node_count + 1)]
    with network(places, "twenty") as joined:
        joined.weather.delay_us = dict(delay_us)
        joined.blow()
        made = Federation(found(folder, orgs, threshold=1), joined, launcher, preset=preset)
        try:
            made.start(voter := made.first("acme"))
            root = f"--dir {made.realm.founder('acme')} --home {voter.home.path}"
            if has_log:
                done(f"governance enable --voter acme-1 {root}")
            made.start(*(made.first(org) for org in orgs[1:]))
            _await_nodes(made, has_log)
            for number in range(org_count, node_count):
                org = orgs[number % org_count]
                made.start(made.invited(org, f"{org}-{number // org_count + 1}", writer=True))
            _await_nodes(made, has_log)
            yield made
        finally:
            for host in made.running:
                made.kill(host)


def _await_nodes(made, has_log):
    count = len(made.hosts)
    if has_log:
        made.everywhere(lambda x: x.call("governance_status")["nodes"] == count, "on the roster")
    made.everywhere(lambda host: host.call("capabilities")["can_write"], "can write")
