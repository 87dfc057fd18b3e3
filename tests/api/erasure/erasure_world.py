"""Two nodes of one organisation and a partner, in virtual time, with approval policies."""

import re

import pytest

from hive.errors import Refused
from simulations.nodes.world import run_world

SECRET = "zqmarker"
WRITES = "acme/writes"
"""Every write needs approval."""
EDITS = "acme/edits"
"""Updates, invalidations and links need approval."""
FORGETS = "acme/forgets"
BOTH = "acme/both"
_APPROVED = {
    WRITES: ["write"],
    EDITS: ["supersede", "invalidate", "link"],
    FORGETS: ["forget"],
    BOTH: ["write", "forget"],
}


async def _setup(world):
    for namespace, actions in _APPROVED.items():
        source = f'namespace = "{namespace}"\n[approval]\napprovers = ["acme"]\nactions = {actions}'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
    rights = [{"prefix": "acme", "actions": ["remember", "recall", "forget_own"]}]
    await world.call("acme-1", "agent_issue", name="clerk", capabilities=rights)


class Client:
    """Calls one node. Each operation is a method."""

    def __init__(self, world, name):
        self.world, self.name = world, name

    def __getattr__(self, operation):
        return lambda **arguments: self.world.call(self.name, operation, **arguments)

    async def write(self, text, namespace, **more):
        return (await self.remember(text=text, namespace=namespace, **more))["id"]

    async def request(self, operation, **arguments):
        """Makes a call that needs approval, and returns its action."""
        with pytest.raises(Refused, match="pending action") as raised:
            await self.world.call(self.name, operation, **arguments)
        await self.world.advance(0.3)
        return re.search(r"pending action (\w+)", str(raised.value))[1]

    async def state(self, action):
        return (await self.policy_action(id=action))["state"]

    async def texts(self, prefix):
        return sorted(each["text"] for each in (await self.list(prefix=prefix))["memories"])

    async def traces(self, text=SECRET):
        """The files that have the text after an erasure pass."""
        await self.compact()
        return self.world.files_containing(self.name, text)

    async def receipts(self, id):
        status = await self.forget_status(id=id)
        return {x["name"]: x["state"] for x in (*status["confirmed"], *status["unconfirmed"])}

    async def outstanding(self, erased):
        return (await self.subject_certificate(case=erased["case"]))["outstanding"]


def scenario(body):
    """Runs `body(world, one, two)` with clients of acme-1, which approves, and acme-2."""

    async def main(world):
        await body(world, Client(world, "acme-1"), Client(world, "acme-2"))

    run_world(0, main, setup=_setup, names=("acme-1", "acme-2", "bell-1"))
