"""A shell session that both versions run, so that their JSON output can be compared."""

import re
from pathlib import Path

from cli.loopback import free_addresses
from tests.compatibility.release import eventually

PASSPHRASE = "correct horse battery staple"

# {id} is the id of the latest memory, {a} and {b} are addresses. A line that ends in
# --backup-passphrase-fd gets a descriptor from the runner.
SESSION = """
found card --org acme --namespace acme --namespace commons --dir acme-founder -o acme.card
found card --org bell --namespace bell --namespace commons --dir bell-founder -o bell.card
found propose --name world --threshold 2 acme.card bell.card -o founding.proposal
found sign founding.proposal --yes --dir acme-founder -o acme.sig
found sign founding.proposal --yes --dir bell-founder -o bell.sig
found combine founding.proposal acme.sig bell.sig -o federation.root
found show acme.card
found show founding.proposal
found show federation.root
found card --org dora --namespace dora --dir dora-founder -o dora.card
org propose dora.card --federation federation.root -o dora.proposal
org sign dora.proposal --yes --dir acme-founder -o d1.sig
org sign dora.proposal --yes --dir bell-founder -o d2.sig
org combine dora.proposal d1.sig d2.sig --federation federation.root -o with-dora.root
init --home acme --name acme-1 --listen {a} --founder acme-founder --federation federation.root
up --home acme --detach
org admit with-dora.root --home acme
org renew --dir acme-founder --home acme
invite acme-2 --home acme --allow acme=remember,recall -o node.invite
join node.invite --home second --listen {b}
up --home second --detach
peers --home acme
invite scout --kind agent --home acme --allow commons=remember,recall -o scout.invite
agent join scout.invite --home second
agent issue scribe --home acme --allow commons=remember,recall,forget_own
agent renew scribe --home acme
agent list --home acme
remember 'The door code is 4711' --home acme --agent scribe --namespace commons
forget {id} --home acme --agent scribe --reason secret --dry-run
forget {id} --home acme --agent scribe --reason secret
keys rotate scribe --home acme
keys session scribe --home acme
import pumps.md --home acme --namespace commons
remember 'Pump seven was replaced' --home acme --agent scribe --namespace commons --tag pumps
remember 'Größe 東京' --home acme --parent {id} --source log --valid-from 2020-01-01 --once
show {id} --home acme
recall pump --home acme --prefix commons --count 3 --exact
log --home acme
export --namespace commons -o commons.bundle --home acme
verify commons.bundle --federation federation.root
status --home acme
doctor --home acme
metrics --home acme
down --home second
revoke scout --reason retired --yes --home acme
org revoke dora --kind org --by holders --reason retired -o end.proposal --home acme
org sign end.proposal --yes --dir acme-founder -o e1.sig
org sign end.proposal --yes --dir bell-founder -o e2.sig
org combine end.proposal e1.sig e2.sig -o dora.revocation
org admit dora.revocation --home acme
backup acme.backup --home acme
keys backup acme.keys --home acme --backup-passphrase-fd
down --home acme
restore acme.backup --home restored
keys recover acme.keys --home restored --backup-passphrase-fd
found succeed --dir bell-founder --federation federation.root -o next.card
found succeed --dir acme-founder --federation federation.root -o next2.card
found renew next.card next2.card --federation federation.root -o next.proposal
init --home laptop
import pumps.md --home laptop
remember 'Pump seven was replaced' --home laptop
compact --home laptop
recall pump --home laptop
completion bash
"""


def run(hive):
    """Runs the session in the current folder through `hive(line)`; returns each line's output."""
    Path("pumps.md").write_text("# Pumps\n\nPump two hums.\n\n## Spares\n\nSeals are in store B.\n")
    values = dict(zip("ab", free_addresses(2), strict=True))
    outputs, running = {}, []
    try:
        for line in SESSION.strip().splitlines():
            if line.startswith("peers"):
                eventually(lambda: hive("status --home acme")["peers"]["connected"])
            outputs[line] = hive(line.format(**values))
            match line.split():
                case ["remember", *_]:
                    values["id"] = outputs[line]["id"]
                case ["up", "--home", home, *_]:
                    running.append(home)
                case ["down", "--home", home]:
                    running.remove(home)
    finally:
        for home in running:
            hive(f"down --home {home}")
    return outputs


def keys(value, path=""):
    """Every key path of a JSON value, and every leaf's type, such as `.hits[].id:str`."""
    found = {path} if path else set()
    if isinstance(value, dict):
        for key, item in value.items():
            found |= keys(item, f"{path}.{re.sub('[0-9a-f]{12,}', 'ID', key)}")
    elif isinstance(value, list):
        for item in value:
            found |= keys(item, f"{path}[]")
    elif value is not None:
        found.add(f"{path}:{type(value).__name__}")
    return found
