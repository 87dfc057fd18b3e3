"""The child process that loads a PKCS#11 module. One JSON request and reply per line.

It imports nothing from hive, so that it starts quickly.
"""

from __future__ import annotations

import hashlib
import json
import os
import queue
import sys
import threading
from typing import Any, Final

import pkcs11
from pkcs11 import Attribute, KeyType, Mechanism, MechanismFlag, ObjectClass

_CURVES: Final = {
    "ed25519": (KeyType.EC_EDWARDS, Mechanism.EC_EDWARDS_KEY_PAIR_GEN, "06032b6570", 32),
    "p256": (KeyType.EC, Mechanism.EC_KEY_PAIR_GEN, "06082a8648ce3d030107", 65),
}
"""Key type, mechanism, the curve's OID in DER, and the bytes of a point."""


class Extractable(Exception):
    """The token would let the private key be read or wrapped."""


class Piv(Exception):
    """A PIV card has fixed slots and labels, and only its security officer generates keys."""


class Worker:
    """One session with one token. Each method is a request."""

    _token: Any
    _session: Any

    def open(self, module: str, selector: dict[str, str]) -> list[str]:
        """Finds the token and returns its algorithms, the preferred one first."""
        library = pkcs11.lib(module)
        found = [
            token
            for token in library.get_tokens()
            if selector.items() <= _attributes(library, token).items()
        ]
        if len(found) != 1:
            raise pkcs11.MultipleTokensReturned if found else pkcs11.NoSuchToken
        self._token = found[0]
        if self._token.label.startswith("YubiKey PIV"):
            raise Piv
        offered = self._token.slot.get_mechanisms()
        return [name for name, curve in _CURVES.items() if curve[1] in offered]

    def login(self, pin: str) -> None:
        """Makes one login attempt."""
        is_writable = not self._token.flags & pkcs11.TokenFlag.WRITE_PROTECTED
        self._session = self._token.open(rw=is_writable, user_pin=pin)

    def generate(self, label: str, algorithm: str) -> str:
        """Generates a key that can only sign, and returns its public point."""
        key_type, mechanism, oid, point_bytes = _CURVES[algorithm]
        public, private = self._session.generate_keypair(
            key_type,
            id=hashlib.sha256(label.encode()).digest()[:16],
            label=label,
            store=True,
            mechanism=mechanism,
            capabilities=MechanismFlag.SIGN | MechanismFlag.VERIFY,
            # tpm2-pkcs11 refuses explicit usage flags on the public half of a signing key.
            public_template={
                Attribute.EC_PARAMS: bytes.fromhex(oid),
                Attribute.VERIFY: pkcs11.DEFAULT,
                Attribute.ENCRYPT: pkcs11.DEFAULT,
            },
            private_template={Attribute.SENSITIVE: True, Attribute.EXTRACTABLE: False},
        )
        if private[Attribute.EXTRACTABLE] or not private[Attribute.SENSITIVE]:
            private.destroy()
            public.destroy()
            raise Extractable
        return bytes(public[Attribute.EC_POINT])[-point_bytes:].hex()  # without its DER header

    def sign(self, label: str, algorithm: str, message: str) -> str:
        """Returns the raw signature."""
        key = self._session.get_key(ObjectClass.PRIVATE_KEY, label=label)
        data, mechanism = bytes.fromhex(message), Mechanism.EDDSA
        if algorithm == "p256":
            data, mechanism = hashlib.sha256(data).digest(), Mechanism.ECDSA
        return bytes(key.sign(data, mechanism=mechanism)).hex()


def _attributes(library: Any, token: Any) -> dict[str, str]:
    return {
        "token": token.label,
        "serial": token.serial.decode("ascii", "replace").strip(),
        "manufacturer": token.manufacturer_id,
        "model": token.model,
        "slot-id": str(token.slot.slot_id),
        "slot-description": token.slot.slot_description,
        "slot-manufacturer": token.slot.manufacturer_id,
        "library-description": library.library_description,
        "library-manufacturer": library.manufacturer_id,
    }


def _read(requests: queue.Queue[str]) -> None:
    for line in sys.stdin:
        requests.put(line)
    os._exit(0)  # the parent is gone; exit even if the module hangs


def main() -> None:
    """Serves requests until stdin closes."""
    replies = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)  # some modules print to stdout
    worker, requests = Worker(), queue.Queue[str](1)
    threading.Thread(target=_read, args=(requests,), daemon=True).start()
    while True:
        method, *arguments = json.loads(requests.get())
        try:
            reply = {"result": getattr(worker, method)(*arguments)}
        except Exception as error:  # noqa: BLE001 - the parent reports it
            reply = {"error": type(error).__name__, "detail": str(error)[:200]}
        print(json.dumps(reply), file=replies, flush=True)


if __name__ == "__main__":
    main()
