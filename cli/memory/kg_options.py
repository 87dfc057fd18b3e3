"""The options that several `hive kg` commands share."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

import click

from ..common.inputs import TIME
from .options import combined

F = TypeVar("F", bound=Callable[..., Any])

graph_prefix_option = click.option(
    "-p",
    "--prefix",
    "-n",
    "--namespace",
    "prefix",
    default="",
    help="Only this namespace and its children.",
)
as_of_option = click.option("--as-of", type=TIME, help="As hive knew it at this time.")
signer_options = combined(
    click.option("--org", help="Only this organisation's links."),
    click.option("--author", help="Only the links of the agent with this name or id."),
)


def paging_options(default: int) -> Callable[[F], F]:
    count = click.option(
        "-c",
        "--count",
        type=click.IntRange(1),
        default=default,
        show_default=True,
        help="The most results to print.",
    )
    return combined(
        count, click.option("--cursor", help="Continue where an earlier command stopped.")
    )
