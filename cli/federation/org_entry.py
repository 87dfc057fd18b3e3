"""`hive org entry`."""

from __future__ import annotations

from typing import Any

import click

from hive.errors import ConfigError

from ..common.command import command
from ..common.custody import CUSTODY
from ..common.flags import warn_ignored
from ..common.inputs import NAME, SEED
from ..common.new_node import keyring_passphrase, warn_of_foreign_home
from ..common.session import Session


@command("entry", example="hive org entry bell --invited-by acme --home bell-1")
@click.argument("name", type=NAME)
@click.option("--invited-by", type=NAME, metavar="ORG", help="The member that will invite it.")
@click.option("--address", type=SEED, help="Where the others reach its first node.")
@CUSTODY
def entry(
    session: Session, name: str, invited_by: str | None, address: str | None, custody: str = ""
) -> None:
    """Print this organisation's lines for the set-up file of `hive apply`.

    In a new home, it first creates the organisation's keys, from which the id follows. Run it again
    to see the same lines. They are no secret, but the others should compare the id with you over
    another channel than the file's.
    """
    from hive.apply import joining
    from hive.apply.printing import member_entry, member_values
    from hive.custody.folder import is_keyring
    from hive.node.home import Home, require_record_name
    from hive.node.identity.provisioning import is_complete

    from .apply_machine import own_address

    require_record_name(name)
    home = Home(session.home)
    federation = ""
    is_new = not is_keyring(home.keys)
    if is_complete(home):
        warn_ignored("in a home that has its keys", "--custody")
        settings = home.settings()
        federation = settings.federation
        values = member_values(_own_org(session, name), own_address(settings))
    else:
        warn_of_foreign_home(session)
        values = {"id": joining.make_org_keys(home, keyring_passphrase(session), custody)}
    given = {"address": address, "invited_by": invited_by}
    values |= {key: value for key, value in given.items() if value}
    heading = [f'# federation = "{federation}"'] if federation else []
    text = "\n".join([*heading, *member_entry(name, values)])
    shown = {"name": name, "id": values["id"], "federation": federation or None}
    session.emit({**shown, "entry": text, "changed": is_new}, text)


def _own_org(session: Session, name: str) -> dict[str, Any]:
    with session.client() as client:
        id = client.call("node_list")["own"]["org_id"]
        orgs: list[dict[str, Any]] = client.call("org_list")["organisations"]
    org = next(org for org in orgs if org["id"] == id)
    if org["name"] != name:
        hint = "give that name, or choose another home with --home"
        raise ConfigError(f"this home belongs to {org['name']}", hint=hint)
    return org
