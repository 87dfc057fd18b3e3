"""Helpers for the tests of agents."""

from tests.support.node.node_world import living, run


def items(count, org="home", **grant):
    rights = {"actions": ["remember", "recall"], **grant}
    names = [f"u{number:03}" for number in range(count)]
    return [{"name": n, "capabilities": [{"prefix": f"{org}/{n}", **rights}]} for n in names]


async def writes(one, name, org="home"):
    text = f"a note of {name}"
    made = await one.call("remember", text=text, agent=name, namespace=f"{org}/{name}")
    hits = (await one.call("recall", text=text, agent=name))["hits"]
    assert {each["text"] for each in hits} == {text}
    return made["id"]


async def names(one, **filters):
    return [each["name"] for each in (await one.call("agents", **filters))["agents"]]


def on_node(home, act):
    results = []

    async def main():
        async with living(home, is_online=False) as one:
            results.append(await act(one))

    run(main)
    return results[0]
