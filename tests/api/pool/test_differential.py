"""Calls drawn from the registry get the same results from a lone node and from a pool."""

import json
import re

import pytest

from hive.api import registry
from hive.api.errors import to_problem
from hive.errors import HiveError
from hive.wire.randomness import Stream

pytestmark = pytest.mark.integration

NAMES = ("Ann", "Bob", "Cai")
TEXTS = (
    "Pump seven leaks",
    "Ann repairs the north gate on Mondays",
    "The ferry leaves at noon now",
)
OPTIONAL = (
    *("id", "ids", "key", "text", "tags", "once", "if_absent", "if_version", "if_current"),
    *("from_start", "aliases"),
)
DIFFERS = re.compile(r".*_ms|.*_at|hlc|cursor|token|digest|bundle|fence|rate_limit")
"""Times, and values that are made of times or secrets."""
NAMES_THE_NODE = ("node", "writer", "writer_name", "chain", "receipt", "durability")


def level_ties(name, result):
    """Removes what depends on the order of ids, which differs between two lone nodes too."""
    for link in result.get("links", ()) if name == "import_links" else ():
        link["invalidated_by"] = bool(link["invalidated_by"])  # it is the lowest id
    hits = result.get("hits", ())
    for hit in hits:  # only some of several equal texts get a bonus
        hit["score"] = max(other["score"] for other in hits if other["text"] == hit["text"])


class Caller:
    def __init__(self, world, seed):
        self.world = world
        self.draws = Stream(seed.to_bytes(8), "calls")
        self.routes = Stream(seed.to_bytes(8), "routes")
        self.ids = []
        self.fence = 1
        self.results = []

    def pick(self, values):
        return self.draws.sample(values, 1)[0]

    def arguments_for(self, operation):
        id = self.pick(self.ids[-4:])
        text = self.pick(TEXTS)
        one, other = self.draws.sample(NAMES, 2)
        values = {
            **dict.fromkeys(("id", "if_version"), id),
            **dict.fromkeys(("name", "alias", "entity", "subject", "source", "key"), one),
            **dict.fromkeys(("object", "target", "into"), other),
            **dict.fromkeys(("text", "because", "term"), text),
            **dict.fromkeys(("once", "if_absent", "if_current", "from_start"), True),
            **dict.fromkeys(("tags", "aliases"), (other.lower(),)),
            "ids": [id],
            "relation": "knows",
            "fence": self.fence,
            "items": [{"text": text, "key": one}],
            "links": [{"subject": one, "relation": "knows", "object": other}],
            "entities": [{"name": one}],
        }
        if operation.name.startswith("claim"):
            values["name"] = "task"
        if operation.name == "import_updates":
            values["items"] = [{"id": id, "text": text}]
        if operation.name == "import_invalidations":
            values["items"] = [{"id": id}]
        schema = operation.request_schema
        names = [name for name in OPTIONAL if name in schema["properties"]]
        names = [name for name in names if not self.draws.below(2 + name.startswith("if_"))]
        return {name: values.get(name, "acme") for name in (*schema["required"], *names)}

    async def call(self, operation, arguments):
        (node,) = self.routes.sample(self.world.names, 1)
        try:
            result = await self.world.call(node, operation.name, None, self.token, **arguments)
        except HiveError as error:
            result = {"error": to_problem(error)}
        self.fence = result.get("fence", self.fence)
        level_ties(operation.name, result)
        if operation.is_write and result.get("id") not in (None, *self.ids):
            self.ids.append(result["id"])
        self.results.append((operation.name, self.comparable(result)))

    def comparable(self, value):
        if isinstance(value, dict):
            return {
                name: self.comparable(field)
                for name, field in value.items()
                if not (DIFFERS.fullmatch(name) or name in NAMES_THE_NODE)
            }
        if isinstance(value, list):  # ties are ordered by id, which is random
            return sorted(map(self.comparable, value), key=json.dumps)
        if isinstance(value, str):
            value = re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z|another \d+ s", "TIME", value)
            value = re.sub(r"\b[pr][0-9a-f]{6,}\b", "DIGEST", value)  # made with a random key
            value = re.sub(r"\b[0-9a-f]{8,}\b", self.label, value)
            return re.sub(r"#\d*(, #\d*)+", lambda ids: str(sorted(ids[0].split(", "))), value)
        return value

    def label(self, digits):
        return next((f"#{at}" for at, id in enumerate(self.ids) if id.startswith(digits[0])), "#")

    async def run(self):
        self.token = (await self.world.call("acme-1", "token_create"))["token"]
        known = registry.operations()
        drawn = [operation for _, operation in sorted(known.items()) if operation.agents]
        drawn += [known[name] for name in ("remember", "remember", "get", "update", "claim")] * 3
        await self.call(known["remember"], {"text": "The first memory"})
        for operation in self.draws.sample(drawn * 3, len(drawn) * 3):
            await self.call(operation, self.arguments_for(operation))
        return self.results


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(seed, marks=pytest.mark.release) for seed in range(1, 6))]
)
def test_a_pool_with_random_routing_answers_like_a_lone_node(in_world, in_pool, seed):
    alone = in_world(lambda world: Caller(world, seed).run(), names=("acme-1",))
    pooled = in_pool(lambda world, *_: Caller(world, seed).run())
    differing = [pair for pair in zip(alone, pooled, strict=True) if pair[0] != pair[1]]
    print(*map(json.dumps, differing), sep="\n")
    assert not differing
    assert len({name for name, result in pooled if "error" not in result}) >= 35
