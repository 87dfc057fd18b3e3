"""Exit code 2 means "nothing was written". These helpers keep that true for commands that can
detect bad input only after they have started writing."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from hive.errors import HiveError, StateError

from .output import USAGE, exit_code_of


@contextmanager
def reporting_progress(done: Callable[[], str]) -> Iterator[None]:
    """Adds what `done` says was written, if anything, to an error. Exit code 2 then becomes 1."""
    try:
        yield
    except HiveError as error:
        if written := done():
            error.hint = "; ".join(filter(None, (error.hint.rstrip("."), written)))
            if exit_code_of(error) == USAGE:
                raise StateError(str(error), hint=error.hint) from None
        raise


@contextmanager
def rolled_back(directory: Path) -> Iterator[None]:
    """On an error, restores a directory that was absent or empty. Any other is left alone."""
    absent = [each for each in (directory, *directory.parents) if not each.exists()]
    was_empty = bool(absent) or not any(directory.iterdir())
    try:
        yield
    except HiveError:
        if was_empty and directory.exists():
            for each in directory.iterdir():
                if each.is_dir():
                    shutil.rmtree(each)
                else:
                    each.unlink()
            for each in absent:
                if not any(each.iterdir()):
                    each.rmdir()
        raise
