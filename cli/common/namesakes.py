"""Asks the person at a terminal which member is meant, if a name fits several."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import click

from hive.api.calls.member_names import Among, member_names
from hive.client.client import Client

from .output import plain


class AskingClient(Client):
    """Shares the connection of `client`. `answers` lasts for a command, which thus asks once."""

    def __init__(self, client: Client, answers: dict[tuple[str, str], str]) -> None:
        super().__init__(client._link)
        self._answers = answers

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        for argument, name, among in member_names(verb, arguments):
            if (argument, name) not in self._answers:
                self._answers[argument, name] = self._resolve(argument, name, among)
            arguments[argument] = self._answers[argument, name]
        return super().call(verb, **arguments)

    def _resolve(self, argument: str, name: str, among: Among) -> str:
        members = super().call("namesakes", name=name, among=among)["members"]
        if len(members) < 2:
            return name
        chosen = _choose(name, members, "the successor" if argument == "to" else "meant")
        return str(chosen["local_name" if among == "local_agents" else "label"])


def _choose(name: str, members: Sequence[Mapping[str, str]], role: str) -> Mapping[str, str]:
    click.echo(plain(f"{len(members)} members are named {name}:"), err=True)
    for number, member in enumerate(members, 1):
        click.echo(plain(f"{number}. {_describe(member)}"), err=True)
    choice: int = click.prompt(f"Which is {role}", type=click.IntRange(1, len(members)), err=True)
    return members[choice - 1]


def _describe(member: Mapping[str, str]) -> str:
    local_name = member["local_name"]
    if member["kind"] == "node":
        return f"{member['label']}, {'this' if local_name else 'another'} node"
    if local_name:
        return f"{member['label']}, this node's agent {local_name}"
    return f"{member['label']}, an agent of another node"
