"""The `--custody` option, and passing PINs to a running node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import click

from hive.errors import ConfigError

from .output import Failure
from .session import Session

if TYPE_CHECKING:
    from hive.client.client import Client


def _validated(context: click.Context, option: click.Parameter, custody: str) -> str:
    from hive.custody.location import is_device, parse

    try:
        return parse(custody).uri if is_device(custody) else custody
    except ConfigError as error:
        raise Failure(error) from None


CUSTODY = click.option(
    "--custody",
    default="",
    metavar="URI",
    callback=_validated,
    help="Where to generate new keys: `file`, a pkcs11: URI or a vault:// URI.",
)


def call_with_custody(session: Session, verb: str, custody: str, **given: Any) -> dict[str, Any]:
    """Calls an operation that generates keys, after unlocking their device."""
    seals = verb == "rotate"  # a seal needs the holders' log heads
    with session.online_client() if seals else session.client() as client:
        unlock_if_needed(client, custody)
        return client.call(verb, **given, **({"custody": custody} if custody else {}))


def unlock_if_needed(client: Client, custody: str) -> None:
    """Passes the device's secret to the node, unless the node has it."""
    from hive.custody.location import is_device, parse

    if not is_device(custody) or parse(custody).secret_file:
        return
    name, devices = parse(custody).name, client.call("keys")["devices"]
    if not any(each["device"] == name and each["state"] != "locked" for each in devices):
        pass_secrets(client, [custody])


def pass_secrets(client: Client, uris: Sequence[str]) -> list[str]:
    """Asks for each device's secret and passes it on. Returns the devices that were unlocked."""
    from hive.custody.device import device_at, read_secrets
    from hive.custody.location import parse

    given, unknown = [], []
    for location in map(parse, uris):
        device = device_at(location)
        if device.secret and not device.failure_at(location):  # this command has already used it
            given.append((location, device.secret))
        else:
            unknown.append(location)
    given += [each for each in read_secrets(unknown) if each[1]]
    for location, secret in given:
        client.call("keys_unlock", custody=location.uri, secret=secret)
    return [location.name for location, _ in given]
