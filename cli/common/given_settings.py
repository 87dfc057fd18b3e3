"""`--set NAME=VALUE`, and the comparison of a running node's settings with the present ones."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import click

from hive.errors import ConfigError

from .session import Session

if TYPE_CHECKING:
    from hive.node.config import NodeConfig

SET = click.option(
    "--set",
    "assignments",
    metavar="NAME=VALUE",
    multiple=True,
    help="Write this setting to config.toml, such as http=127.0.0.1:7480 (repeatable).",
)


def parse_settings(
    assignments: Sequence[str], *, with_options: Sequence[str] = ()
) -> dict[str, Any]:
    """Raises `ConfigError`. The settings in `with_options` have options of their own."""
    from hive.node import config

    settings = dict(config.parse_assignment(text, "--set") for text in assignments)
    if "federation" in settings:
        raise ConfigError("--set cannot choose the federation", hint="join it with an invite")
    for name in with_options:
        if name in settings:
            raise ConfigError(f"--set cannot give the setting {name} here", hint=f"use --{name}")
    return settings


def check_settings(session: Session, settings: Mapping[str, Any], *, is_up: bool = False) -> None:
    """Raises `ConfigError` if the home's settings would be invalid with these.

    Unless `is_up`, the node's environment may differ from this one, and supply a certificate.
    """
    from hive.node import config
    from hive.node.home import Home

    home = Home(session.home)
    if not settings:
        return
    stated = config.stated(home.config_file if home.exists else None)
    wanted = config.NodeConfig(**{**stated, **settings})
    if is_up and settings.get("http"):
        has_tls = bool(wanted.http_cert_file or wanted.http_key_file)
        config.require_protected_http(wanted.http, has_tls or wanted.http_behind_proxy)


def save_settings(session: Session, settings: Mapping[str, Any]) -> bool:
    """Writes them to a complete home, and returns whether its file changed.

    Raises `StoreInUse` if that would leave a running node with other settings than its file's.
    """
    from hive.node import config
    from hive.node.home import Home

    home = Home(session.home)
    if not settings:
        return False
    wanted = home.settings(**settings)
    if session.is_node_running():
        require_running_with(session, wanted, settings)
    return config.set_values(home.config_file, settings)


def require_running_with(
    session: Session, settings: NodeConfig, names: Mapping[str, Any] | None = None
) -> None:
    """Raises `StoreInUse` unless the running node is the installed release, with these settings.

    With `names`, only those settings are compared.
    """
    from hive.store.lock import StoreInUse

    from .builds import outdated

    hint = "run `hive down`, and repeat this command"
    if outdated(session.home):
        raise StoreInUse("the node is running already, with another release of hive", hint=hint)
    values = dataclasses.asdict(settings)
    compared = {name: values[name] for name in names or values}
    if differing := session.call_node("compare_settings", settings=compared)["differing"]:
        problem = f"the node is running already, with other settings: {', '.join(differing)}"
        raise StoreInUse(problem, hint=hint)
