"""Has release 0.8 build an organisation with a standby and a second machine.

The homes are `ann`, the first node, `spare`, a standby that was given the issuer key in a file, and
`desk`, which joined with `--writer`. Each has an agent with a token and a task token, a revoked
token, and saved cursors. `ann` has imported both tables, and then erased ERASED.
"""

from pathlib import Path

from hive.client.client import connect
from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import texts
from tests.compatibility.release import Federation, eventually
from tests.compatibility.walkthrough import hive

HOMES = ("ann", "spare", "desk")
ERASED = "Anna Schmidt"
TABLES = {
    "parts.csv": f"id,text\n1,The pump is blue\n2,{ERASED} ordered it\n3,The valve is red\n",
    "links.csv": f"subject,relation,object\nPump,made_by,Acme\n{ERASED},works_at,Acme\n",
}


def _add_credentials(home, url):
    agent = f"{home}-bot"
    hive(f"agent issue {agent} --allow home=remember,recall,forget_own --home {home}")
    token = hive(f"token create --agent {agent} --home {home}")["token"]
    revoked = hive(f"token create --agent {agent} --home {home}")["token"]
    hive(f"token revoke {revoked} --home {home}")
    with connect(url, token=token) as client:
        changes = client.call("changes")["cursor"]
        written = [client.remember(f"Note {n} of {agent}", namespace="home")["id"] for n in "123"]
        cursor = client.list(count=1)["cursor"]
        return {
            "token": token,
            "revoked": revoked,
            "task": client.task_token(task="run", prefix="home", expires_in_s=3600)["token"],
            "written": written,
            "changes_cursor": changes,
            "list_cursor": cursor,
            "second_page": client.list(count=1, cursor=cursor)["memories"][0]["id"],
        }


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    addresses = dict(zip(HOMES, free_addresses(3), strict=True))
    http = dict(zip(HOMES, free_addresses(3), strict=True))
    made = {}
    with Federation(Path.cwd(), {}) as nodes:
        hive(f"init --home ann --listen {addresses['ann']} --upgraded --outbox")
        for home in HOMES:
            if home != "ann":
                hive(f"invite {home} --writer -o {home}.invite --home ann")
                hive(f"join {home}.invite --home {home} --listen {addresses[home]}")
            settings = Path(home, "config.toml")
            settings.write_text(f'http = "{http[home]}"\n{settings.read_text()}')
            nodes.start(home)
        hive("keys backup ann.issuer --only issuer --home ann --backup-passphrase-fd")
        hive("keys recover ann.issuer --dir issuer-key --backup-passphrase-fd")
        hive("org standby --dir issuer-key --home spare")
        for name, content in TABLES.items():
            Path(name).write_text(content)
        hive("import parts.csv --home ann")
        hive("kg import links.csv --home ann")
        hive(f"subject erase '{ERASED}' --yes --home ann")
        for home in HOMES:
            made[home] = _add_credentials(home, f"http://{http[home]}")
        eventually(lambda: texts("ann") == texts("spare") == texts("desk"))
        for home in HOMES:
            made[home] |= {"address": addresses[home], "http": http[home], "memories": texts(home)}
    return made
