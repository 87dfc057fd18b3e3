"""Two whole nodes, and the policy of a namespace that holds users' scopes."""

NAMES = ("acme-1", "acme-2")
NODE, PEER = NAMES
BASE = "acme/users"


def forbid(*actions):
    listed = ", ".join(f'Hive::Action::"{each}"' for each in actions)
    return f"rules = '''@id(\"never\") forbid (principal, action in [{listed}], resource);'''"


async def set_policy(world, text):
    source = f'namespace = "{BASE}"\n{text}'
    action = await world.call(NODE, "policy_propose", source=source, approve=True, wait_s=60)
    assert action["state"] == "active"
    await world.settle()
