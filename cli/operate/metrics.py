"""`hive metrics`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

import click

from ..common.command import command
from ..common.output import unbroken
from ..common.session import Session


@command("metrics", example="hive metrics | grep refused")
@click.option("--prometheus", is_flag=True, help="Use the Prometheus text format.")
def metrics(session: Session, prometheus: bool) -> None:
    """Print this node's counters, one `name value` pair per line."""
    if prometheus:
        told = session.call("exposition")
        session.emit(told, _for_textfile(told["text"]).rstrip("\n"))
        return
    found = session.call("metrics")
    session.emit(found, "\n".join(unbroken(f"{name} {value}") for name, value in _flat(found)))


def _for_textfile(text: str) -> str:
    """Labels the `process_*` metrics, which a textfile collector also exports for itself."""
    return re.sub(r"^(process_\w+) ", r'\1{process="hive"} ', text, flags=re.MULTILINE)


def _flat(data: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for name, value in data.items():
        if isinstance(value, Mapping):
            yield from _flat(value, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", value
