"""Has release 0.13 pack forgets (store schema 4), and record digests of erased versions and terms.

The home is `shop`, and its source is `customers.csv`, which still has all rows. `shop.backup` was
made after the packing.
"""

import csv
import json
from pathlib import Path

import lmdb

from tests.compatibility.erased_states import ROW_COUNT, SOURCE, customer
from tests.compatibility.walkthrough import hive

FORGOTTEN = customer(3)
SUBJECT = customer(20)
DRAFT_COUNT = 80
PASSAGE = "The spare key to the boiler room hangs behind the third fire extinguisher on the left."
OTHER_PASSAGE = "Deliveries arrive at the back gate on Tuesday and Friday mornings before eight."


def schema_version(home):
    path = str(Path(home, "store"))
    with lmdb.open(path, readonly=True, lock=False, max_dbs=1) as environment:
        meta = environment.open_db(b"meta", create=False)
        with environment.begin(meta) as transaction:
            return int.from_bytes(transaction.get(b"\0schema"))


def memories(home="shop"):
    return hive(f"list --count 1000 --home {home}")["memories"]


def _forget_memory_with(text):
    (id,) = [memory["id"] for memory in memories() if text in json.dumps(memory)]
    hive(f"forget {id} --home shop")
    return id


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    hive("init --home shop --listen 127.0.0.1:0 --upgraded")
    with open(SOURCE, "w", newline="") as file:
        writer = csv.DictWriter(file, list(SUBJECT))
        writer.writeheader()
        writer.writerows(customer(number) for number in range(ROW_COUNT))
    Path("notes.md").write_text(f"# Keys\n\n{PASSAGE}\n\n# Deliveries\n\n{OTHER_PASSAGE}\n")
    drafts = [json.dumps({"text": f"Draft {number}"}) for number in range(DRAFT_COUNT)]
    Path("drafts.jsonl").write_text("\n".join(drafts) + "\n")
    hive(f"import {SOURCE} --sync --home shop")
    hive("import notes.md --home shop")
    hive("import drafts.jsonl --namespace home/drafts --home shop")

    forgotten = [_forget_memory_with(FORGOTTEN["email"]), _forget_memory_with(PASSAGE)]
    hive(f"subject erase {SUBJECT['email']} --yes --home shop")
    hive("forget --namespace home/drafts --yes --home shop")
    hive("compact --home shop")
    hive("backup shop.backup --home shop")
    hive("keys backup shop.keys --home shop --backup-passphrase-fd")
    made = {
        "forgotten": forgotten,
        "memories": memories(),
        "log": hive("log --count 1000 --home shop"),
        "digest": hive("status --home shop")["replica_digest"],
    }
    assert schema_version("shop") == 4
    return made
