"""Converts WebQuestions for `hive bench quality --graphs`.

    python tests/measurements/freebase_questions.py CHECKOUT > graphs/freebase.graph.json

CHECKOUT is github.com/brmson/dataset-factoid-webquestions (Berant et al., 2013; CC BY 4.0). It has
people's questions, each with a Freebase entity, its answers and the relations that lead to them.
The graph has those paths for all splits, and the questions are those of the test split. Entities
have far fewer relations here than in all of Freebase.
"""

import json
import sys
from pathlib import Path

SPLITS = ("trainmodel", "val", "devtest", "test")


def read_split(checkout, split):
    rows = {}
    for folder in ("main", "d-freebase", "d-freebase-rp"):
        for row in json.loads((checkout / folder / f"{split}.json").read_bytes()):
            rows.setdefault(row["qId"], {}).update(row)
    return [row for row in rows.values() if row.get("relPaths")]


def convert(checkout):
    links = set()
    records = {}
    questions = []
    for split in SPLITS:
        for row in read_split(checkout, split):
            entity = row["freebaseKey"].replace("_", " ").strip()
            path, _ = max(row["relPaths"], key=lambda path_and_matches: path_and_matches[1])
            relations = [relation.rpartition("/")[2] for relation in path]
            for answer in row["answers"]:
                names = [entity, answer]
                if len(path) == 2:  # through a record without a name, such as a marriage
                    names.insert(1, records.setdefault((*names, *path), f"m.{len(records)}"))
                links.update(zip(names[:-1], relations, names[1:], strict=True))
            if split == "test":
                questions.append({"text": row["qText"], "paths": [[entity, *relations]]})
    return {"links": sorted(links), "sets": {"Freebase (WebQuestions)": questions}}


if __name__ == "__main__":
    json.dump(convert(Path(sys.argv[1])), sys.stdout)
