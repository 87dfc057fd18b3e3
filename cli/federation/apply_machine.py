"""This machine's home and node, as `hive apply` and `hive org entry` use them."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, Self

import trio

from hive.addresses import format_address, parse_advertised, parse_seed
from hive.apply import joining
from hive.custody.folder import is_keyring
from hive.errors import ConfigError, StateError, TransportError
from hive.federation.cards import KEY_NAMES
from hive.node.home import Home
from hive.node.identity.provisioning import is_complete, names_federation, provisioning

from ..common.given_settings import save_settings
from ..common.new_node import PORTS, check_listen, default_host, start_node
from ..common.session import Session

if TYPE_CHECKING:
    from hive.apply.desired import Desired, Member
    from hive.client.client import Client
    from hive.custody.passphrase import Passphrase
    from hive.node.config import NodeConfig


class LocalMachine:
    """Keeps one connection to the node, and asks for the passphrase at most once."""

    def __init__(
        self,
        session: Session,
        given: joining.Addresses,
        settings: Mapping[str, Any],
        *,
        is_up: bool,
    ) -> None:
        self._session = session
        self._home = Home(session.home)
        self._given = given
        self._settings = settings
        self._is_up = is_up
        self._client: Client | None = None
        self._addresses: joining.Addresses | None = None

    def __enter__(self) -> Self:
        home = self._home
        if not is_complete(home) and not is_keyring(home.keys):
            hint = "a founder runs `hive init` first, and a newcomer `hive org entry NAME`"
            raise ConfigError(f"{home.path} is not a hive home, and has no keys", hint=hint)
        return self

    def __exit__(self, *_: object) -> None:
        self._disconnect()

    def _disconnect(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None

    def call(self, operation: str, /, **arguments: Any) -> dict[str, Any]:
        from hive.client.client import Client
        from hive.client.target import open_home

        if self._client is None:
            if not self.is_running():
                raise TransportError("the node has stopped", hint="start it with `hive up`")
            self._client = Client(open_home(self._home.path, None, None))
        try:
            return self._client.call(operation, **arguments)
        except TransportError:
            self._disconnect()
            raise

    def is_running(self) -> bool:
        return self._session.is_node_running()

    def save_settings(self) -> bool:
        """Writes the settings of `--set` once the home is complete. True if the file changed."""
        if not is_complete(self._home):
            return False
        if not names_federation(self._home):
            with provisioning(self._home):  # a join was killed before it wrote the settings
                pass
        return save_settings(self._session, self._settings)

    def start(self) -> None:
        self.save_settings()
        start_node(self._session, self._passphrase)

    def org_id(self) -> str:
        return self._org_id

    def join(self, desired: Desired, member: Member) -> str:
        if self._addresses is None:
            self._addresses = self._choose_addresses(desired, member)
        home, addresses = self._home, self._addresses
        pending = joining.join(home, desired, member, addresses, self._passphrase, trio.run)
        self.save_settings()
        return pending

    @cached_property
    def _passphrase(self) -> Passphrase | None:
        return self._session.passphrase(self._home.keys)

    @cached_property
    def _org_id(self) -> str:
        keyring = self._home.open_keyring(self._passphrase)
        if not self._home.is_unfinished or not set(KEY_NAMES) <= set(keyring.names()):
            raise StateError(
                f"{self._home.path} has keys but no node",
                hint="run `hive org entry NAME` for a new organisation; restore a lost node with "
                "`hive restore BACKUP`",
            )
        return joining.org_id(keyring)

    def _choose_addresses(self, desired: Desired, member: Member) -> joining.Addresses:
        sponsor = desired.members[member.invited_by].address
        port = parse_seed(member.address)[1] if member.address else PORTS[0]
        listen = self._given.listen or format_address(
            (default_host([member.address or sponsor]), port)
        )
        check_listen(self._session, listen, [sponsor], is_up=self._is_up, proxy=self._given.proxy)
        return joining.Addresses(listen, self._given.advertise or member.address, self._given.proxy)


def own_address(settings: NodeConfig) -> str:
    """Where others reach this node, as far as its settings say. Empty if they do not."""
    host, port = (
        parse_advertised(settings.advertise) if settings.advertise else (settings.listen, 0)
    )
    port = port or settings.tls_port
    return "" if host in ("0.0.0.0", "::") or not port else format_address((host, port))
