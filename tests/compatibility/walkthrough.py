"""Sessions that a release and the working tree both run, so that their JSON can be compared.

Each release adds a session for what it introduced, and also runs those of earlier releases.
"""

import json
import os
import re
import shlex
from importlib import import_module
from pathlib import Path

import httpx2
from click.testing import CliRunner

from hive.testbed.loopback import free_addresses
from tests.compatibility.release import (
    PROTOCOL_4,
    PROTOCOL_6,
    PROTOCOL_7,
    PROTOCOL_8,
    PROTOCOL_9,
    PROTOCOL_10,
    eventually,
)

PASSPHRASE = "correct horse battery staple"

# {id} is the id of the latest memory, {a} to {c} are addresses. A line that ends in
# --backup-passphrase-fd gets a descriptor from the runner.
FEDERATION = """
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

# `NAME = LINE` keeps the id in the output as {NAME}. GET and POST lines go to the HTTP API, and
# TOOL lines to MCP, with the latest token; their arguments are written as NAME=VALUE.
GOVERNED = """
init --home ruled --org org --region eu-west --listen {a} --assertion hipaa_compliant=true
up --home ruled --detach --http {b}
governance enable --home ruled
agent issue legal --home ruled --allow org=remember,recall,forget_own
agent issue privacy --home ruled --allow org=recall
agent issue security --home ruled --allow org=recall
agent issue doctor --home ruled --allow org=remember,recall --assertion hipaa_compliant=true
policy check health.toml
policy test health.toml
policy diff health.toml --home ruled
policy propose health.toml --approve --home ruled
proposal = policy propose records.toml --home ruled
policy pending --home ruled
policy approve {proposal} --home ruled
policy propose spare.toml --home ruled --wait 5 --approve
policy show org/health --home ruled
policy history --home ruled
policy explain org/health --agent doctor --home ruled
remember 'Patient nine has a cough' --home ruled --agent doctor --namespace org/health
remember 'Audit of pump two' --home ruled --agent legal --namespace org/records
remember 'The gate code is 4711' --home ruled
forget {id} --home ruled
remember 'Pump one leaks' --home ruled --title Leak --kind fact --priority 7 --tag pumps
update {id} 'Pump one was sealed' --home ruled --confidence 0.5
wait {id} --home ruled
get {id} --home ruled
history {id} --home ruled
list --home ruled
search pump --home ruled
recall pump --home ruled --reach federation
namespaces --home ruled
changes --from-start --home ruled
kg entity Acme --alias 'Acme Ltd' --home ruled
kg link Alice works_at Acme --valid-from 2024-03-01 --parent {id} --home ruled
kg link Alice works_at Bell --valid-from 2024-06-01 --home ruled
kg link Acme based_in Rotterdam --home ruled
kg link ACME owns Pumps --home ruled
kg merge ACME Acme --home ruled
kg contradictions --home ruled
kg invalidate Alice works_at Bell --valid-until 2025-01-01 --home ruled
kg export -o graph.jsonl --home ruled
kg import graph.jsonl --dry-run --home ruled
lineage {id} --home ruled
budget --home ruled
capabilities --home ruled --agent doctor
token = token create --home ruled --label spare
token revoke {token} --home ruled
token create --home ruled --label kept
GET /healthz
GET /readyz
POST /v1/remember text='Valve three sticks'
POST /v1/recall text=valve
POST /v1/list
POST /v1/get id={id}
POST /v1/get id=ffffffffffff
POST /v1/kg_query entity=Alice
TOOL memory_store content='Valve four is new'
TOOL memory_recall context=valve
TOOL memory_search query=valve
TOOL memory_list
TOOL memory_get id={id}
TOOL memory_update id={id} content='Pump one is dry'
TOOL memory_capabilities
TOOL memory_kg_query entity=Alice
governance probe --home ruled
governance status --home ruled
governance log --home ruled
governance log -o governance.log --home ruled
governance verify --home ruled
keys list --home ruled
status --home ruled
mcp config cursor --home ruled
down --home ruled
forget --tag nothing --dry-run --home ruled
export -o memories.jsonl --home ruled
purge --dry-run --home ruled
resume-writes --dry-run --home ruled
keys backup ruled.keys --home ruled --backup-passphrase-fd
"""

# `NAME:KEY = LINE` keeps that key of the output as {NAME}. LEAN lines go to MCP's lean profile.
UPGRADED = """
init --home upgraded --org org --region eu-west --listen {a}
up --home upgraded --detach --http {b}
governance enable --home upgraded
remember 'Ann drinks tea' --key drink --scope-id ann@example.org --if-absent --home upgraded
upgrade --dry-run --home upgraded
upgrade --yes --home upgraded
remember 'Ann drinks coffee' -k drink --scope-id ann@example.org --if-version {id} --home upgraded
get --key drink --scope-id ann@example.org --home upgraded
history --key drink --scope-id ann@example.org --home upgraded
remember 'The lift code is 2468' --ttl 86400 --metadata '{{"floor": 3}}' --home upgraded
list --where '{{"floor": 3}}' --home upgraded
remember ' raw otter ' --key raw --verbatim --unindexed --home upgraded
remember 'A draft' --key draft --home upgraded
forget --key draft --home upgraded
finding = remember 'Valve nine holds at 12 bar' --key valve --home upgraded
remember 'Run valve nine at full pressure' --parent {finding} --home upgraded
remember 'Run valve nine at full pressure' --home upgraded
agent issue checker --allow org=remember,recall,link --home upgraded
confirm {finding} --home upgraded
dispute {finding} --because 'it leaked' --agent checker --home upgraded
recall 'valve nine' --home upgraded
lineage {finding} --dependents --home upgraded
watch 'valve nine' --from-start --count 1 --home upgraded
mcp context valve --home upgraded
agent issue-many names.txt --private org/users --tokens --home upgraded
remember 'Bo keeps bees' --agent bo --namespace org/users/bo --home upgraded
keys reseed --home upgraded
key:public_key = agent keygen notary.key
agent issue notary --allow org/deeds=remember,recall --public-key {key} --home upgraded
agent list --limit 2 --home upgraded
workload add pods {rule} --subject 'spiffe://example.org/pod/*' --home upgraded
workload add jobs {rule} --subject 'spiffe://example.org/job/*' --home upgraded
workload remove jobs --home upgraded
workload list --home upgraded
remember 'Ada has an ear infection' --namespace org/patients --home upgraded
policy propose patients.toml --approve --home upgraded
recall infection --prefix org/patients --agent checker --home upgraded
list --namespace org/patients --agent bo --home upgraded
audit reads {id} --home upgraded
audit log org/patients --home upgraded
audit log org/patients -o reads.hive --home upgraded
audit access org/patients --home upgraded
verify reads.hive
remember 'Last quarter' --namespace org/chat --home upgraded
policy retire org/chat --dry-run --home upgraded
policy retire org/chat --yes --home upgraded
remember 'Call Anna Schmidt' --home upgraded
subject find 'Anna Schmidt' --home upgraded
subject export 'Anna Schmidt' -o anna.json --home upgraded
subject erase 'Anna Schmidt' --dry-run --home upgraded
case:case = subject erase 'Anna Schmidt' --reason ticket --yes --home upgraded
compact --home upgraded
subject certificate {case} -o certificate.json --home upgraded
verify certificate.json
subject cases --home upgraded
subject requests --home upgraded
cut-off list --home upgraded
cut-off restore --all --dry-run --home upgraded
cut-off drop --all --dry-run --home upgraded
token task run-42 --prefix org/tasks --home upgraded
token create --home upgraded
POST /v1/remember text='Gate two is shut' key=gate scope_id=cy
POST /v1/get key=gate scope_id=cy
POST /v1/destination scope_id=cy
POST /v1/dependents id={finding}
TOOL memory_get key=valve
LEAN memory_store content='Valve six is new'
LEAN memory_recall query='valve nine'
LEAN memory_get id={finding}
LEAN memory_link subject=Cy relation=owns object=Gate
code:invite = invite corp --kind org --home upgraded
print:fingerprint = join {code} --no-wait --home corp
org approve corp --fingerprint {print} --home upgraded
org grant corp --assertion audited=true --home upgraded
org list --home upgraded
org expel corp --yes --wait 1 --home upgraded
init --home moved
remember 'A note from the laptop' --home moved
invite ann --writer -o ann.invite --home upgraded
join ann.invite --move --dry-run --home moved
join ann.invite --move --yes --listen {c} --home moved
export --originals -o originals.bundle --home moved
verify originals.bundle
down --home upgraded
repair --dry-run --home upgraded
backup early.backup --home upgraded --backup-passphrase-fd
"""

CLAIMS_AND_OUTBOX = """
init --home tasks --org org --listen {a}
up --home tasks --detach --http {b}
fence:fence = claim task-17 --home tasks
claim task-17 --renew {fence} --ttl 300 --home tasks
claim task-17 --release {fence} --home tasks
policy propose tasks.toml --approve --home tasks
remember open --key task-18 --if-absent --namespace org/tasks --home tasks
get --key task-18 --namespace org/tasks --home tasks
claim task-18 --namespace org/tasks --home tasks
governance status --home tasks
token create --home tasks
POST /v1/claim name=task-19
TOOL memory_claim name=task-20
confirm-clock --yes --home tasks
invite roamer --writer -o roamer.invite --home tasks
join roamer.invite --outbox --listen {c} --home roamer
down --home tasks
remember 'Pump seven leaks' --home roamer
update {id} 'Pump seven drips' --home roamer
get {id} --home roamer
history {id} --home roamer
list --home roamer
recall pump --home roamer
outbox list --home roamer
outbox retry --home roamer
outbox discard {id} --home roamer
"""

# `host_states.py` covers `hive mcp install` and the hooks, which need a HOME of their own.
CLAIM_LISTS = """
init --home desk --org org --listen {a}
up --home desk --detach
claim task-21 --home desk
claim --list --home desk
claim task-21 --end --home desk
down --home desk
"""

# `project_states.py` covers `hive mcp share` and `hive mcp off`, which need a repository.
REUSABLE_INVITES = """
init --home fleet --org org --listen {a} --if-missing
init --home fleet --if-missing
up --home fleet --detach
invite web --writer --uses 3 -o web.invite --home fleet
invite --list --home fleet
invite web --cancel --home fleet
down --home fleet
"""
SESSIONS = {
    PROTOCOL_4: FEDERATION,
    PROTOCOL_6: GOVERNED,
    PROTOCOL_7: UPGRADED,
    PROTOCOL_8: CLAIMS_AND_OUTBOX,
    PROTOCOL_9: CLAIM_LISTS,
    PROTOCOL_10: REUSABLE_INVITES,
}
WORKLOAD_RULE = (
    "--issuer spiffe://example.org --keys ../keys.json --audience hive --allow org=recall"
)

# Reads of the home `ruled` whose values, not only keys, must survive an upgrade.
GOVERNED_READS = """
policy show org/health
policy show org/records
policy history
policy explain org/health --agent legal
policy explain org/health --agent doctor
kg query Alice --depth 2 --include-invalidated
kg paths Alice Rotterdam
kg timeline Alice
kg resolve 'Acme Ltd'
token list
""".strip().splitlines()

# The same for the home `upgraded`.
UPGRADED_READS = """
audit log org/patients --reader checker
audit log org/patients --outcome denied
get --key drink --scope-id ann@example.org
history --key drink --scope-id ann@example.org
get --key raw
get --key valve
list --where '{"floor": 3}'
list --namespace org/sealed
policy history
subject cases
token list
""".strip().splitlines()

INPUTS = {
    "names.txt": "bo\ncy\n",
    "keys.json": """{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "use": "jwt-svid",
"x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}""",
    "patients.toml": 'namespace = "org/patients"\naudit_reads = true\n',
    "tasks.toml": 'namespace = "org/tasks"\ncoordinated = true\n',
    "pumps.md": "# Pumps\n\nPump two hums.\n\n## Spares\n\nSeals are in store B.\n",
    "health.toml": """
namespace = "org/health"
regions = ["eu-*"]
rules = '''
@id("hipaa")
forbid (principal, action == Hive::Action::"recall", resource)
unless { principal.assertions.contains("hipaa_compliant=true") };
'''
tests = [{ action = "recall", expect = "deny" }]
""",
    "records.toml": """
namespace = "org/records"
retention_days = 2557
[approval]
approvers = ["org/legal", "org/privacy", "org/security"]
threshold = 2
actions = ["forget"]
""",
    "spare.toml": """
namespace = "org/spare"
rules = '@id("dead") forbid (principal == Hive::Agent::"org/legal", action, resource);'
aggregates = [{ org = "org", rho = 1.0, unit = "memory" }]
""",
}


def hive(line):
    """Runs `hive LINE --json` in this process and returns the parsed output."""
    if line.endswith("--backup-passphrase-fd"):
        reading, writing = os.pipe()
        os.write(writing, PASSPHRASE.encode())
        os.close(writing)
        line += f" {reading}"
    runner = CliRunner(env={"HIVE_PASSPHRASE_FD": None})
    main = import_module("hive.cli.main").main
    result = runner.invoke(main, [*shlex.split(line), "--json"], catch_exceptions=False)
    assert result.exit_code == 0, f"hive {line}\n{result.output}"
    return json.loads(result.stdout)


def request(line, address, token):
    """Sends a GET, POST, TOOL or LEAN line, and returns the body under its status code."""
    method, path, *pairs = shlex.split(line)
    body = dict(pair.split("=", 1) for pair in pairs)
    is_lean = method == "LEAN"
    if method in ("TOOL", "LEAN"):
        call = {"name": path, "arguments": body}
        body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
        method, path = "POST", "/mcp?profile=lean" if is_lean else "/mcp"
    response = httpx2.request(
        method,
        f"http://{address}{path}",
        json=body if method == "POST" else None,
        headers={"Authorization": f"Bearer {token}", "Accept": "application/json"},
        timeout=60,
        trust_env=False,
    )
    if is_lean:  # its results are JSON inside a text
        return json.loads(response.json()["result"]["content"][0]["text"])
    return {str(response.status_code): response.json()}


def run(session):
    """Runs a session in the current folder; returns each line's output."""
    for name, text in INPUTS.items():
        Path(name).write_text(text)
    values = dict(zip("abc", free_addresses(3), strict=True), rule=WORKLOAD_RULE)
    outputs, running = {}, []
    try:
        for line in session.strip().splitlines():
            name, _, command = line.format(**values).rpartition(" = ")
            if line.startswith("peers"):
                eventually(lambda: hive("status --home acme")["peers"]["connected"])
            if line.startswith(("GET", "POST", "TOOL", "LEAN")):
                outputs[line] = request(command, values["b"], values["secret"])
            else:
                outputs[line] = hive(command)
            if name:
                name, _, key = name.partition(":")
                values[name] = outputs[line][key or "id"]
            match line.split():
                case ["remember" | "update", *_]:
                    values["id"] = outputs[line]["id"]
                case ["token", "create", *_]:
                    values["secret"] = outputs[line]["token"]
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
