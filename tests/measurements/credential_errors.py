"""Measures both kinds of error of the credential screen, on text files that others wrote.

    python -m tests.measurements.credential_errors FOLDER...

It prints each distinct line that is taken for a credential, for a person to judge. It also puts
random secrets between the words of every hundredth line, and counts those that the screen misses.
"""

import string
import sys
from collections import Counter
from pathlib import Path

from hive.memory.credentials import credential_in
from hive.wire.randomness import Stream

BASE62 = string.ascii_letters + string.digits
BASE32 = string.ascii_uppercase + "234567"
FORMATS = {
    "AKIA": (BASE32, 16),
    "ASIA": (BASE32, 16),
    "abc8Q~": (BASE62 + "~._-", 34),
    "AIzaSy": (BASE62 + "_-", 33),
    "ghp_": (BASE62, 36),
    "glpat-": (BASE62 + "_-", 20),
    "hf_": (string.ascii_letters, 34),
    "hive_": ("0123456789abcdef", 64),
    "hvs.": (BASE62, 24),
    "npm_": (BASE62, 36),
    "sk_live_": (BASE62, 24),
}
FILE_BYTES_MAX = 8 * 2**20


def lines_of(folders):
    for folder in folders:
        for path in sorted(Path(folder).rglob("*")):
            if path.is_file() and not path.is_symlink() and path.stat().st_size <= FILE_BYTES_MAX:
                content = path.read_bytes()
                if b"\0" not in content:
                    yield from ((path, line) for line in content.splitlines() if line.strip())


def main(folders):
    draw = Stream(bytes(32), "secrets")
    taken = Counter()
    planted = Counter()
    missed = Counter()
    count = 0
    for count, (path, line) in enumerate(lines_of(folders), 1):
        if kind := credential_in(line):
            if not taken[line]:
                print(f"{kind} in {path}: {line.strip()[:100]!r}")
            taken[line] += 1
        elif count % 100 == 0:
            prefix, (alphabet, length) = list(FORMATS.items())[draw.below(len(FORMATS))]
            secret = prefix + "".join(alphabet[draw.below(len(alphabet))] for _ in range(length))
            words = line[:200].split(b" ")
            words.insert(draw.below(len(words) + 1), secret.encode())
            planted[prefix] += 1
            missed[prefix] += not credential_in(b" ".join(words))
    print(f"{taken.total():,} of {count:,} lines were taken for a credential")
    print(f"{missed.total():,} of {planted.total():,} secrets were missed: {dict(+missed)}")


if __name__ == "__main__":
    main(sys.argv[1:])
