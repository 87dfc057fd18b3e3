"""Audit a decision: what was true, what was known at the time, and what informed it.

Run it: python examples/knowledge_graph.py
"""

import tempfile
import time
from pathlib import Path

from hive import connect, initialise


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder) / "home"
        initialise(home)
        with connect(home) as hive:
            report = hive.remember("Pump 7 passed its pressure test.")
            fact = hive.link(
                "pump-7", "status", "certified", valid_from="2024-01-10", parents=[report["id"]]
            )
            decision = hive.remember("Keep pump 7 in service.", parents=[fact["id"]])

            # Later it turns out that the certificate had lapsed in June.
            time.sleep(0.01)
            hive.kg_invalidate(fact["id"], valid_until="2024-06-01", reason="not renewed")
            hive.link("pump-7", "status", "uncertified", valid_from="2024-06-01")

            (then,) = hive.kg_query("pump-7", valid_at="2024-07", as_of=decision["hlc_ms"])["links"]
            (now,) = hive.kg_query("pump-7", valid_at="2024-07")["links"]
            print(f"Status in July 2024, as known at the decision: {then['object']}")
            print(f"Status in July 2024, as known today: {now['object']}")
            assert (then["object"], now["object"]) == ("certified", "uncertified")

            ancestors = hive.lineage(decision["id"])["ancestors"]
            print("The decision rested on:", " <- ".join(item["text"] for item in ancestors))
            assert [item["id"] for item in ancestors] == [fact["id"], report["id"]]


if __name__ == "__main__":
    main()
