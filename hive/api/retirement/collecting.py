"""Takes what a lost node left in backups and in Postgres, before its logs are sealed."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from hive.api.admin.postgres import recover_from_database
from hive.api.admin.repair import recover_from
from hive.api.calls.call import Call
from hive.custody.file import read_backup
from hive.errors import ConfigError
from hive.node.retirement.keys import KEY_FILES, held_keys, inherit_keys
from hive.node.trust import signing
from hive.store.backups.backup import blaming_backup, opened_backup


async def collect(call: Call, sources: Sequence[str], passphrase: str) -> list[str]:
    """Returns a line about each source. Entries that were refused become the call's warnings."""
    lines = []
    for source in sources:
        if "://" in source:
            lines.append(f"{await recover_from_database(call, source):,} entries from Postgres")
        elif Path(source).is_file():  # noqa: ASYNC240
            lines.append(await _collect_keys(call, Path(source), passphrase))
        else:
            with ExitStack() as stack:
                with blaming_backup():
                    reader = stack.enter_context(opened_backup(Path(source)))
                recovered = await recover_from(call, reader)
                lines.append(f"{recovered.admitted_count:,} entries from the backup")
    return lines


async def _collect_keys(call: Call, file: Path, passphrase: str) -> str:
    try:
        secret = base64.b64decode(passphrase, validate=True)
    except ValueError:
        raise ConfigError("the passphrase is not base64", hint="use `hive retire`") from None
    before = held_keys(call.node)
    found = await signing.in_thread(read_backup, file, secret)
    await inherit_keys(call.node, [series for series in found if series.name in KEY_FILES])
    new = {key.removeprefix("next ") for key in held_keys(call.node) if key not in before}
    return f"keys from {file.name}: {', '.join(sorted(new)) or 'none that this node needs'}"
