"""Helpers that several test files of this package use."""

from __future__ import annotations

from pathlib import Path

from hive.importers.files import read

NOTES = """# Pumps

Pump seven hums
since the flood.

## Spares ##

Two seals lie in store B.

```sh
echo one

# no heading
```

# Gates

The gate code changed.
"""


def texts_of(path: Path) -> list[tuple[str, str]]:
    return [(item.source, item.text) for item in read(path, path.name).items]


def objects(answer):
    return [link["object"] for link in answer["links"]]
