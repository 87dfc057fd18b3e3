"""The first half of `hive up --join`: joins the federation, unless the home already has."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping
from functools import cache
from typing import Any, Final

from hive.addresses import format_address, parse_seed
from hive.custody.passphrase import Passphrase
from hive.errors import ConfigError, HiveError, TransportError
from hive.federation.invites import OrgInvite, parse_invite
from hive.node import config
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.home import Home
from hive.node.identity.provisioning import federation_of, given_settings, is_complete, provisioning
from hive.trust.capability import ISSUE_AGENT

from ..common.new_node import default_host, keyring_passphrase, warn_of_foreign_home
from ..common.session import Session
from .join import (
    _NewNode,
    _text_of,
    create_home,
    require_one_stdin_reader,
    server_listen,
    server_of,
)

_RETRIES: Final = delays_s(0.5, 10)
_PORT: Final = 7440


def join_if_new(
    session: Session, argument: str, settings: Mapping[str, Any]
) -> tuple[bool, Passphrase | None]:
    """Completes the home. Returns whether it joined now, and the passphrase if it asked for one.

    `settings` apply to the request. The caller saves them.
    """
    require_one_stdin_reader(session, argument)
    home, text = Home(session.home), ""
    try:
        text = _text_of(_credential_or(argument))
        invited_to = parse_invite(text).federation.hex()
    except (HiveError, OSError) as error:
        if not is_complete(home):
            raise
        session.say(f"Note: this node has already joined, so it ignores the invite: {error}")
    else:
        if (own := federation_of(home)) not in ("", invited_to):
            raise ConfigError(
                f"the invite is for another federation ({invited_to[:12]}) than {home.path} "
                f"({own[:12]}); nothing was changed",
                hint="omit --join to start this node, or choose another --home; to take its "
                "memories to that federation, use `hive join INVITE --move`",
            )
    warn_of_foreign_home(session)
    with provisioning(home) as is_new:
        return is_new, _join(session, text, settings) if is_new else None


def bootstrap_addresses(session: Session) -> tuple[str, ...]:
    """`HIVE_BOOTSTRAP` adds to the invite's addresses in the file, which a template cannot know."""
    home = Home(session.home)
    from_file = config.stated(home.config_file, {}).get("bootstrap", ())
    return tuple(dict.fromkeys((*home.settings().bootstrap, *from_file)))


def _credential_or(argument: str) -> str:
    """The path of the systemd credential of this name, if there is one and no such file."""
    path = os.path.join(os.environ.get("CREDENTIALS_DIRECTORY", ""), argument)
    return path if os.path.isfile(path) and not os.path.exists(argument) else argument


def _join(session: Session, text: str, settings: Mapping[str, Any]) -> Passphrase | None:
    """Enrols the node, and retries while the inviting node does not answer."""
    invite, given = parse_invite(text), given_settings(Home(session.home)) | dict(settings)
    issues_agents = isinstance(invite, OrgInvite) or any(
        each.actions & ISSUE_AGENT for each in invite.capabilities
    )
    listen = default_host(invite.addresses), _PORT
    if server := server_of(text):  # it listens before the settings are merged
        host, port = parse_seed(server_listen(server))
        listen = given.get("listen", host), given.get("tls_port") or port
    node = _NewNode(
        name=given.get("name"),
        agent=given.get("agent") if issues_agents else None,
        region=None,
        zone="",
        cell=None,
        listen=format_address(listen),
        advertise="",
        custody="",
        proxy=settings.get("proxy", ""),
        no_wait=False,
    )
    ask_passphrase, failures, reported = cache(lambda: keyring_passphrase(session)), Failures(), ""
    joined = None
    while joined is None:
        try:
            joined = create_home(session, text, node, ask_passphrase)
        except TransportError as error:
            if str(error) != reported:
                session.say(f"Waiting for the inviting node: {error}")
            reported = str(error)
            time.sleep(failures.next_pause_s(_RETRIES))
    made, passphrase, _ = joined
    session.say(f"Joined {made.org} as {made.name}.")
    if node.name and node.name != made.name:
        session.say(f"warning: the settings name this node {node.name}; only its log will use that")
    return passphrase
