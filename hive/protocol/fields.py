"""Field types that the records of several components share."""

from __future__ import annotations

from typing import Annotated

from hive.trust.capability import NAME_BYTES_MAX
from hive.wire.codec import Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, Inception

Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
Identity = Annotated[Inception, Octets(DIGEST_BYTES, DIGEST_BYTES)]
Number = Annotated[int, Integer(0, 2**63 - 1)]
Name = Annotated[str, Text(NAME_BYTES_MAX)]
