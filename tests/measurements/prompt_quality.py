"""Counts the prompts that the hook serves: `python tests/measurements/prompt_quality.py [COUNT]`.

A node stores the memories of `prompts.txt`, which are model-labelled, among the first sentences of
COUNT docstrings of the standard library. It then answers each prompt, once with each embedder.
"""

import json
import sys
import tempfile
from pathlib import Path

from hive import connect
from hive.node import config
from hive.node.home import initialise
from hive.testbed.docstrings import docstrings


def measure(home, embedder, pairs, others=()):
    """Each pair is a memory and its task, or "" and a prompt that needs no memory."""
    initialise(home)
    config.amend(home / "config.toml", embedder=embedder)
    texts = [*others, *(memory for memory, _ in pairs if memory)]
    with connect(home) as client:
        client.remember_many([{"text": text} for text in texts])
        while "Embedding is" in str(client.recall("the first question").get("warnings")):
            pass  # each recall waits for more vectors
        answers = [
            (memory, [given["text"] for given in client.call("context", prompt=prompt)["memories"]])
            for memory, prompt in pairs
        ]
    return {
        "embedder": embedder,
        "served_count": sum(memory in given for memory, given in answers),
        "noisy_count": sum(bool(given) for memory, given in answers if not memory),
    }


def main(count=4_000):
    lines = Path(__file__).with_name("prompts.txt").read_text().splitlines()[1:]
    pairs = [[part.strip() for part in line.split("|")] for line in lines]
    others = [docstring.sentence for docstring in docstrings(count)]
    with tempfile.TemporaryDirectory() as top:
        runs = [measure(Path(top, name), name, pairs, others) for name in ("wordllama", "minilm")]
    task_count = sum(bool(memory) for memory, _ in pairs)
    counts = {"task_count": task_count, "other_count": len(pairs) - task_count}
    print(json.dumps({"memory_count": len(others) + task_count, **counts, "runs": runs}, indent=1))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
