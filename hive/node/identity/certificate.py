"""Stores and checks this node's TLS certificate, and reissues it on an issuer node."""

from __future__ import annotations

from pathlib import Path

from hive.custody.keyfile import write_private
from hive.errors import CustodyUnavailable, StoreError
from hive.node.issuer.service import IssuerService
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.protocol.core import Core
from hive.trust.records import IssuerRecord, NodeRecord
from hive.wire.ids import RecordId


class NodeCertificate:
    """The certificate that this node presents on streams."""

    def __init__(self, path: Path, core: Core, service: IssuerService, log: Log) -> None:
        self._path = path
        self._core = core
        self._issuer_service = service
        self._log = log

    def is_own(self, untrusted_der: bytes) -> bool:
        """Whether the certificate matches this node's newest record and is signed by its issuer."""
        from hive.trust.identity.tls import verify_leaf

        found = self._records()
        return found is not None and verify_leaf(untrusted_der, found[0], found[1].key)

    def _records(self) -> tuple[NodeRecord, IssuerRecord] | None:
        signed = self._core.trust.signed(self._core.own.record)
        if signed is None or not isinstance(signed.record, NodeRecord):
            return None
        issuer = self._core.trust.signed(RecordId(signed.record.issuer_record))
        if issuer is None or not isinstance(issuer.record, IssuerRecord):
            return None
        return signed.record, issuer.record

    def _needs_device(self) -> bool:
        found = self._records()
        return found is not None and self._issuer_service.signs_in_device(found[1].key)

    def _made(self) -> bytes:
        return b"" if self._needs_device() else self._issuer_service.leaf_for(self._core.own.record)

    async def reissue_in_device(self) -> bool:
        """Issues a missing certificate if the issuer key is in a device. True if it issued one.

        `kept_or_made` cannot do that, because it must not block while the device signs.
        """
        if not self._needs_device() or self.kept_or_made():
            return False
        try:
            self.take(await signing.run(self._issuer_service.leaf_for, self._core.own.record))
        except (CustodyUnavailable, StoreError) as error:
            self._log.write("error", "leaf_not_kept", reason=str(error))
            return False
        return True

    def take(self, untrusted_der: bytes) -> None:
        """Stores a certificate from a renewal if it matches this node's record."""
        if self.is_own(untrusted_der):
            write_private(self._path, untrusted_der)

    def kept_or_made(self) -> bytes:
        """The stored certificate if it is current. Otherwise an issuer node issues itself one."""
        try:
            der = self._path.read_bytes() if self._path.exists() else b""
            if self.is_own(der):
                return der
            if der:
                self._log.write(
                    "warning",
                    "leaf_unusable",
                    reason=f"{self._path} does not match this node's record",
                )
            made = self._made()
            if made:
                write_private(self._path, made)
        except (OSError, StoreError) as error:
            self._log.write("error", "leaf_not_kept", reason=str(error))
            made = self._made()
        return made
