"""Measures the prompt hook on real prompts: `python tests/measurements/real_prompts.py CLONE...`.

Each CLONE is a git repository with an `.engram` folder. That holds the memories that a coding agent
wrote, and the prompts that its user typed. They have personal details, so only counts are printed.

Nobody labelled the pairs. A prompt is *served* if one of the first three memories that it gets was
written in answer to it: before the next prompt, and within 20 minutes. Other memories may help just
as well, so compare the count only with the baseline's. Any output is *needless* if the prompt comes
from another of the repositories, so name unrelated projects.
"""

import bisect
import gzip
import json
import math
import random  # noqa: TID251 (a seeded sample)
import re
import subprocess
import sys
import tempfile
import unicodedata
from collections import Counter
from datetime import datetime
from pathlib import Path

from hive import connect
from hive.node.home import initialise

ANSWER_S = 1_200
TASK_LENGTH_MIN = 80
TASK_COUNT_MAX = 150
OTHER_COUNT_MAX = 100
BATCH_COUNT = 100
BASELINE_COSINE = 0.13


def load(clone):
    """The rows of the memories and of the prompts, by their text."""
    git = ["git", "-C", clone]
    listing = [*git, "ls-tree", "-r", "--name-only", "HEAD", ".engram/chunks"]
    memories = {}
    prompts = {}
    for name in subprocess.check_output(listing, text=True).split():
        content = subprocess.check_output([*git, "show", f"HEAD:{name}"])
        chunk = json.loads(gzip.decompress(content) if name.endswith(".gz") else content)
        for row in chunk.get("observations") or []:
            memories[f"{row['title']}\n{row['content']}"[:6_000].strip()] = row
        prompts |= {row["content"]: row for row in chunk.get("prompts") or []}
    return memories, prompts


def seconds(row):
    return datetime.fromisoformat(row["created_at"][:19]).timestamp()


def is_typed(prompt):
    """Hosts also send their own notices as prompts."""
    return 25 <= len(prompt) <= 1_500 and not prompt.lstrip().startswith(("<", "["))


def tasks(memories, prompts):
    """Each longer prompt, with the memories that were written in answer to it."""
    times = sorted(map(seconds, prompts.values()))
    written = {
        text: seconds(row) for text, row in memories.items() if row["type"] != "session_summary"
    }
    for prompt, row in prompts.items():
        start = seconds(row)
        end = min([start + ANSWER_S, *times[bisect.bisect_right(times, start) :][:1]])
        answers = {text for text, at in written.items() if start <= at <= end}
        if answers and is_typed(prompt) and len(prompt) >= TASK_LENGTH_MIN:
            yield prompt, answers


def tf_idf(texts):
    """The baseline: a function from a prompt to the texts with a high cosine, the best first."""

    def words(text):
        folded = unicodedata.normalize("NFKD", text.lower()).encode("ascii", "ignore").decode()
        return re.findall(r"\w{3,}", folded)

    def vector(text):
        weights = {
            word: (1 + math.log(count)) * math.log((len(texts) + 1) / (frequencies[word] + 0.5))
            for word, count in Counter(words(text)).items()
        }
        length = math.hypot(*weights.values()) or 1
        return {word: weight / length for word, weight in weights.items()}

    def choose(prompt):
        asked = vector(prompt)
        cosines = [
            (sum(weight * own.get(word, 0) for word, weight in asked.items()), text)
            for text, own in vectors.items()
        ]
        return [text for cosine, text in sorted(cosines, reverse=True) if cosine >= BASELINE_COSINE]

    frequencies = Counter(word for text in texts for word in set(words(text)))
    vectors = {text: vector(text) for text in texts}
    return choose


def sample(items, count):
    return random.Random(0).sample(items, min(count, len(items)))


def measure(home, texts, own, others):
    """The counts of the hook and of the baseline in one store."""
    initialise(home)
    with connect(home) as client:
        for start in range(0, len(texts), BATCH_COUNT):
            client.remember_many([{"text": text} for text in texts[start : start + BATCH_COUNT]])

        def hook(prompt):
            given = client.call("context", prompt=prompt)["memories"]
            return [memory["text"].strip() for memory in given]

        return {
            name: Counter(
                served_count=sum(not answers.isdisjoint(choose(task)[:3]) for task, answers in own),
                needless_count=sum(bool(choose(prompt)) for prompt in others),
            )
            for name, choose in {"hive": hook, "baseline": tf_idf(texts)}.items()
        }


def main(clones):
    stores = {clone: load(clone) for clone in clones}
    totals = Counter(repository_count=len(stores))
    systems = {"hive": Counter(), "baseline": Counter()}
    for clone, (memories, prompts) in stores.items():
        own = sample(list(tasks(memories, prompts)), TASK_COUNT_MAX)
        typed = (prompt for other, (_, rows) in stores.items() if other != clone for prompt in rows)
        others = sample(list(filter(is_typed, typed)), OTHER_COUNT_MAX)
        totals.update(memory_count=len(memories), task_count=len(own), other_count=len(others))
        with tempfile.TemporaryDirectory() as folder:
            for name, counts in measure(Path(folder, "home"), list(memories), own, others).items():
                systems[name].update(counts)
    print(json.dumps({**totals, **systems}, indent=1))


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit("Name at least two git repositories that have an .engram folder.")
    main(sys.argv[1:])
