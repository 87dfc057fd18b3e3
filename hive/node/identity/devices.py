"""Monitors the devices that hold this node's keys, and retries signing when one recovers.

An agent's key signs sessions, renewal requests and approvals. An issuer's key signs records, TLS
certificates, revocations, approvals and a freshness statement every 10 s.

A failed device is checked every 5 s. When it is back, the node catches up on renewals.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from itertools import count
from typing import Final

import trio

from hive.custody.device import DeviceSigner, ask_for_secrets, device_at
from hive.errors import CustodyUnavailable, HiveError
from hive.node.reporting.logs import Log
from hive.node.runtime.driver import Driver
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.protocol.machine import Ticked

RETRY_S: Final = 5.0
"""The time between two rounds. It does not grow: no write succeeds while a device is down."""
HEALTHY_EVERY: Final = 12
"""A working device is checked on every twelfth round."""
STATEMENT_WAIT_S: Final = 10.0


class DeviceMonitor:
    """Checks each device. `renew` retries the renewals that may have failed during an outage."""

    def __init__(
        self, signers: Signers, driver: Driver, log: Log, renew: Callable[[], Awaitable[None]]
    ) -> None:
        self._signers, self._driver, self._log, self._renew = signers, driver, log, renew
        self._failure_counts: dict[str, int] = {}
        self._logged: dict[str, str] = {}
        self.changing_keys = trio.Lock()
        """Held by operations that generate or rotate keys."""

    def _devices(self) -> dict[str, DeviceSigner]:
        """One signer for each device URI. URIs of one device can differ in PIN or token file."""
        return {each.location.uri: each for each in self._signers.in_devices.values()}

    def failure_of(self, name: str) -> CustodyUnavailable | None:
        """The last error of the device that holds a key, if it is failing."""
        signer = self._signers.in_devices.get(name)
        return device_at(signer.location).failure_at(signer.location) if signer else None

    async def ask_for_secrets(self) -> None:
        """Reads PINs from the descriptor or the prompt, before the first signature."""
        if locations := [each.location for each in self._signers.in_devices.values()]:
            await signing.in_thread(ask_for_secrets, locations)

    async def statement_signed(self) -> None:
        """Waits for this node's freshness statement, which the next write may need."""
        with trio.move_on_after(STATEMENT_WAIT_S):
            while self._signers.in_devices and self._driver.facades.network.is_signing_freshness:  # noqa: ASYNC110
                await trio.sleep(0.005)

    async def resume(self) -> None:
        """Retries the renewals and the freshness statement that needed an unavailable key."""
        self._signers.refresh()
        await self._renew()
        self._driver.facades.network.retry_freshness()
        self._driver.post(Ticked())
        await self.statement_signed()

    async def run(self) -> None:
        """Checks the devices and renews their tokens until cancelled."""
        for turn in count():
            await trio.sleep(RETRY_S)
            for uri, signer in self._devices().items():
                has_failed = _failure_count(signer) != self._failure_counts.get(uri, 0)
                is_due = device_at(signer.location).is_renewal_due(signer.location)
                if has_failed or is_due or turn % HEALTHY_EVERY == 0:
                    await self._check(uri, signer, has_failed=has_failed)

    async def _check(self, uri: str, signer: DeviceSigner, *, has_failed: bool) -> None:
        device = device_at(signer.location)
        try:
            if device.is_renewal_due(signer.location):  # even if the key check would fail
                await signing.in_thread(device.renew, signer.location, signer.directory)
            await signing.in_thread(signer.check)
            if has_failed:
                await self.resume()
        except (HiveError, OSError) as error:
            if self._logged.get(uri) != str(error):
                self._log.write("error", "custody_unavailable", reason=str(error))
            self._logged[uri] = str(error)
            return
        self._failure_counts[uri] = _failure_count(signer)
        if self._logged.pop(uri, ""):
            self._log.write("info", "custody_recovered", device=signer.location.name)


def _failure_count(signer: DeviceSigner) -> int:
    return device_at(signer.location).failure_count_at(signer.location)
