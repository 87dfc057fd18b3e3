"""Compares the output that a page shows with what hive printed.

Usage: docs_output.py SHOWN REAL. Exits with 1 if they differ.
"""

import re
import sys
from pathlib import Path

ID_OR_TIME = re.compile(
    r"\b(?:[0-9a-f]{8,}|\d{4}-\d\d-\d\dT[\d:.]+Z|[\d.]+(?= (?:CPU )?m?s\b))\b|(?<=127\.0\.0\.1:)\d+"
)
PROGRESS = (
    "Still searching",
    "Waiting: ",
    *(
        notice
        for path in Path(__file__).resolve().parents[2].glob("cli/**/*.py")
        for notice in re.findall(r'\.explained\(\s*f?"([^"{]+)', path.read_text(encoding="utf-8"))
    ),
)
"""The beginnings of the lines that a command prints only when it is slow."""


def _comparable(text):
    lines = (each.rstrip() for each in text.splitlines() if not each.startswith(PROGRESS))
    kept = ID_OR_TIME.sub("#", "\n".join(lines)).strip("\n")
    return kept and f"{kept}\n"


def is_same_output(shown, real):
    """Ids, times and progress lines may differ, and a line `...` stands for any lines."""
    parts = re.split(r"(?m)^ *\.\.\.\n", _comparable(shown))
    return re.fullmatch(r"(?:.*\n)*".join(map(re.escape, parts)), _comparable(real)) is not None


if __name__ == "__main__":
    sys.exit(not is_same_output(*sys.argv[1:]))
