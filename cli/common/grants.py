"""The options of the commands that grant rights. Each command supplies its own `help`."""

from __future__ import annotations

from functools import partial

import click

from .inputs import ALLOW, WholeHours

allow_option = partial(
    click.option, "--allow", "allowed", type=ALLOW, multiple=True, metavar="PREFIX=ACTIONS"
)
assertion_option = partial(click.option, "--assertion", "assertions", multiple=True)
hours_option = partial(
    click.option, "--hours", type=WholeHours(1, 24), default=24, show_default=True
)
