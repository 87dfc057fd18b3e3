"""Compares the output that a page shows with what hive printed.

Usage: docs_output.py SHOWN STDOUT STDERR [any-order]. Exits with 1 if they differ.
"""

import re
import sys

GAP = "..."
VARYING = re.compile(
    r"""
      \b[0-9a-f]{8,}\b                 # ids and digests
    | \b\d{4}-\d\d-\d\dT[\d:.]+Z       # times
    | \b[\d.]+(?=\ (?:CPU\ )?m?s\b)    # durations
    | (?<=127\.0\.0\.1:)\d+            # ports
    | [\d,.]+(?=\ (?:bytes|KiB)\b)     # sizes of files
    """,
    re.VERBOSE,
)


def _lines(text):
    """The lines that are not blank, without what differs between runs and without padding."""
    return [VARYING.sub("#", " ".join(each.split())) for each in text.splitlines() if each.strip()]


def _pattern(line):
    return r"(?:.*\n)*" if line == GAP else ".*".join(map(re.escape, line.split(GAP))) + "\n"


def _is_among(line, printed):
    return any(re.fullmatch(_pattern(line), f"{each}\n") for each in printed)


def is_same_output(shown, stdout, stderr="", any_order=False):
    """Whether `shown` is all of `stdout`, plus any lines of `stderr`.

    A page need not show all of `stderr`, because a slow machine adds progress lines and warnings.
    `...` stands for any text within a line, and on a line of its own for any lines.
    """
    printed, messages = _lines(stdout), _lines(stderr)
    expected = [
        line
        for line in _lines(shown)
        if line == GAP or _is_among(line, printed) or not _is_among(line, messages)
    ]
    if any_order:
        return sorted(expected) == sorted(printed)
    pattern = "".join(map(_pattern, expected))
    return re.fullmatch(pattern, "".join(f"{line}\n" for line in printed)) is not None


if __name__ == "__main__":
    sys.exit(not is_same_output(*sys.argv[1:4], any_order="any-order" in sys.argv[4:]))
