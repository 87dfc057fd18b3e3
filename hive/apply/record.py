"""What a home remembers between runs: the accepted files, and what it has done for them.

Only an operator's acceptance changes the revisions here, so a forged high revision blocks nothing.
Backups leave the record out, because it would bring back the acceptance of an older file.
"""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, field, replace
from pathlib import Path
from typing import Final, NamedTuple

from hive.apply.desired import Desired, Version
from hive.errors import ConfigError, StoreError
from hive.files import replace_file
from hive.lazy_dataclass import dataclass

RECORD_FILE: Final = "apply.json"
LOCK_FILE: Final = "apply.lock"
_FORMAT: Final = 1


class Delivery(NamedTuple):
    """An invite or token that a run has made. `result` is empty until its file is written."""

    terms: str
    result: str = ""
    """The token's id, or the invite's expiry in Unix milliseconds."""
    is_begun: bool = True
    """Whether a later attempt may have made a secret that no file has."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    federation: str = ""
    versions: Mapping[str, Version] = field(default_factory=dict)
    """The newest accepted version of the shared and of the private file."""
    accepted: str = ""
    restored_ms: int = 0
    """The node's last restore, as of the acceptance. A later restore voids the acceptance."""
    allowed: tuple[str, ...] = ()
    held: Mapping[str, str] = field(default_factory=dict)
    """By subject: what the file wanted when it last held."""
    issued: tuple[str, ...] = ()
    """The subjects of the agents that a run has issued."""
    deliveries: Mapping[str, Delivery] = field(default_factory=dict)

    def require_not_older(self, desired: Desired) -> None:
        """Raises `ConfigError` for a lower revision, or for other content under the same one."""
        for kind, version in desired.versions.items():
            known = self.versions.get(kind, version)
            if version.revision < known.revision:
                raise ConfigError(
                    f"the {kind} file has revision {version.revision}, but this home has accepted "
                    f"revision {known.revision}",
                    hint="fetch the newest file. To go back, give the old content a new revision",
                )
            if version.revision == known.revision and version.digest != known.digest:
                raise ConfigError(
                    f"the {kind} file or one of its policies has changed since this home accepted "
                    f"revision {known.revision}",
                    hint=f"review the change, then set `revision = {known.revision + 1}`",
                )

    def has_accepted(self, desired: Desired, restored_ms: int) -> bool:
        return (self.accepted, self.restored_ms) == (desired.digest, restored_ms)

    def accepting(self, desired: Desired, restored_ms: int) -> Record:
        return replace(
            self,
            federation=desired.federation,
            versions={**self.versions, **desired.versions},
            accepted=desired.digest,
            restored_ms=restored_ms,
            allowed=(),
            issued=self.issued if restored_ms == self.restored_ms else (),
        )


def load(home: Path, federation: str) -> Record:
    """The home's record for this federation, or an empty one. Raises `StoreError`."""
    path = home / RECORD_FILE
    hint = "delete it, and accept the newest set-up file again"
    try:
        stored = json.loads(path.read_bytes())
        if stored.pop("format") != _FORMAT:
            raise StoreError(f"{path} is from a newer release", hint=f"upgrade hive, or {hint}")
        record = Record(
            federation=stored["federation"],
            versions={kind: Version(int(r), d) for kind, (r, d) in stored["versions"].items()},
            accepted=stored["accepted"],
            restored_ms=int(stored["restored_ms"]),
            allowed=tuple(stored["allowed"]),
            held=dict(stored["held"]),
            issued=tuple(stored["issued"]),
            deliveries={name: Delivery(*each) for name, each in stored["deliveries"].items()},
        )
    except FileNotFoundError:
        return Record()
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        raise StoreError(f"{path} is damaged", hint=hint) from None
    return record if record.federation == federation else Record()


def save(home: Path, record: Record) -> None:
    text = json.dumps({"format": _FORMAT, **asdict(record)}, indent=1)
    replace_file(home / RECORD_FILE, text.encode(), mode=0o600)


@contextmanager
def locked(home: Path) -> Iterator[None]:
    """Makes concurrent runs take turns, so that none acts on a file that another has replaced."""
    descriptor = os.open(home / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)
