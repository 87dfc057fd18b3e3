"""A connection to a PKCS#11 token.

The vendor's module runs in a child process. A module that hangs can then be killed, one that
crashes does not stop the node, and a new process sees a token that was plugged in again.
"""

from __future__ import annotations

import importlib.util
import json
import subprocess
import sys
import sysconfig
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from hive.custody.location import Location
from hive.custody.signer import WrongPin
from hive.errors import ConfigError, CustodyUnavailable

_PIN_ERRORS: Final = {
    **dict.fromkeys(("PinIncorrect", "PinInvalid", "PinLenRange"), "wrong PIN"),
    "PinLocked": "the PIN is locked",
    "PinExpired": "the PIN has expired",
}
_ERRORS: Final = {
    **dict.fromkeys(
        ("NoSuchToken", "TokenNotPresent", "DeviceRemoved"),
        ("the token is not present", "connect it, and check its label in the URI"),
    ),
    "GeneralError": (
        "the PKCS#11 module failed with CKR_GENERAL_ERROR",
        "check that the token is connected, and the module's settings in the node's environment",
    ),
    "MultipleTokensReturned": ("several tokens match", "add serial=NUMBER to the URI"),
    "Piv": (
        "PIV cards are not supported: they cannot generate labelled keys",
        "use an HSM, a TPM or Vault; an agent can use a card through --custody ssh-agent",
    ),
    "NoSuchKey": ("the key is not in the token", "connect the token that generated it"),
    "Extractable": ("the token made an extractable key", "configure it to protect private keys"),
}
_CHECK: Final = "check the device and its PKCS#11 module"


def find_module(name: str) -> Path | None:
    """The module that `module-name` means, in the system's library directories."""
    multiarch = f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}"
    candidates = (
        Path(root, folder, file)
        for root in (multiarch, "/usr/lib64", "/usr/lib", "/usr/local/lib", "/opt/homebrew/lib")
        for folder in ("pkcs11", "softhsm", "")
        for file in (f"{name}.so", f"lib{name}.so", f"lib{name}.so.1")
    )
    return next(filter(Path.exists, candidates), None)


class TokenConnection:
    """Implements `device.Connection`."""

    def __init__(self, location: Location) -> None:
        if importlib.util.find_spec("pkcs11") is None:
            hint = "install hive with its [pkcs11] extra"
            raise ConfigError("python-pkcs11 is not installed", hint=hint)
        options = location.options
        module = options.get("module-path") or find_module(options["module-name"])
        if not module or not Path(module).exists():
            hint = "install it, or give its file with module-path"
            raise ConfigError("the PKCS#11 module was not found", hint=hint)
        self._target = str(module), dict(location.selector)
        self._process = subprocess.Popen(
            [sys.executable, "-P", str(Path(__file__).with_name("pkcs11_worker.py"))],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            bufsize=0,
            start_new_session=True,
        )

    def open(self) -> list[str]:
        """Loads the module and finds the token."""
        return list(self._call("open", *self._target))

    def login(self, secret: str) -> None:
        """Logs in as the token's user."""
        self._call("login", secret)

    def generate(self, label: str, algorithm: str) -> bytes:
        """Generates a sensitive, non-extractable key."""
        return bytes.fromhex(self._call("generate", label, algorithm))

    def sign(self, label: str, algorithm: str, message: bytes) -> bytes:
        """Signs with CKM_EDDSA, or with CKM_ECDSA over SHA-256."""
        return bytes.fromhex(self._call("sign", label, algorithm, message.hex()))

    def renew(self) -> None:
        """A PIN does not expire."""

    def close(self) -> None:
        """Kills the child process."""
        self._process.kill()
        with suppress(subprocess.TimeoutExpired):  # stuck in a kernel driver
            self._process.wait(5)
        for pipe in filter(None, (self._process.stdin, self._process.stdout)):
            pipe.close()

    def _call(self, *request: object) -> Any:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        try:
            self._process.stdin.write(json.dumps(request).encode() + b"\n")
            # A reply is one write, shorter than PIPE_BUF.
            reply = json.loads(self._process.stdout.read(4_096))
        except OSError, ValueError:
            raise CustodyUnavailable("the PKCS#11 module crashed", hint=_CHECK) from None
        if (error := reply.get("error")) is None:
            return reply["result"]
        if error in _PIN_ERRORS:
            raise WrongPin(_PIN_ERRORS[error])
        problem, hint = _ERRORS.get(error, (f"{error} {reply['detail']}".strip(), _CHECK))
        raise CustodyUnavailable(problem, hint=hint)
