"""Has release 0.12 forget a row, erase a subject, and wrongly remove a third row in a sync.

The home is `shop`, and its source is `customers.csv`. BYSTANDER has the address of SUBJECT, which
0.12 took for a passage of the erased person. The file still has all rows.
"""

import csv
import json

from tests.compatibility.walkthrough import hive

SOURCE = "customers.csv"
ROW_COUNT = 60


def customer(number):
    first = ("Ada", "Bram", "Cleo", "Dirk", "Edda", "Finn", "Gita")[number % 7]
    last = ("Alder", "Birch", "Cedar", "Elm", "Hazel", "Larch", "Maple", "Oak", "Pine")[number % 9]
    house = 7 if number == 8 else number
    return {
        "id": 1000 + number,
        "name": f"{first} {last}",
        "email": f"{first}.{last}{number}@example.org".lower(),
        "address": f"{100 + house} Canal Street, Leeds LS{house} 4AB",
        "plan": ("Basic", "Plus")[number % 2],
    }


FORGOTTEN = customer(3)
SUBJECT = customer(7)
BYSTANDER = customer(8)


def _write_source(rows):
    with open(SOURCE, "w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)


def _ids_with(row):
    memories = hive("list --count 1000 --home shop")["memories"]
    return [memory["id"] for memory in memories if row["email"] in json.dumps(memory)]


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    rows = [customer(number) for number in range(ROW_COUNT)]
    hive("init --home shop --listen 127.0.0.1:0 --upgraded")
    _write_source(rows)
    hive(f"import {SOURCE} --sync --home shop")
    (forgotten,) = _ids_with(FORGOTTEN)
    hive(f"forget {forgotten} --home shop")
    hive(f"subject erase {SUBJECT['email']} --yes --home shop")

    rows[8]["plan"] = "Premium"
    _write_source(rows)
    synced = hive(f"import {SOURCE} --sync --home shop")
    assert not _ids_with(BYSTANDER)
    return {"forgotten": forgotten, "synced": synced}
