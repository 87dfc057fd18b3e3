"""Helpers that several test files of this package use."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result

from cli.main import main

ORIGIN = {"machine": "two cores", "versions": "CPython 3.11", "commit": "abc"}


def row(experiment: str, seed: int, figures: dict[str, float], **settings: Any) -> dict[str, Any]:
    return {
        "experiment": experiment,
        "settings": settings,
        "seed": seed,
        "figures": figures,
        "digest": f"{experiment}{seed}",
        "origin": ORIGIN,
    }


def write(folder: Path, *rows: dict[str, Any], name: str = "rows.jsonl") -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / name).write_text("".join(json.dumps(each) + "\n" for each in rows))
    return folder


def simulate(*arguments: object) -> Result:
    return CliRunner().invoke(main, ["simulate", *map(str, arguments)])
