"""Changes to files that survive a crash or a power loss. Every function raises `OSError`.

`replace` is the one function that puts a file or folder in the place of another:

- A symbolic link stays, and what it points to is replaced.
- The new file gets the owner, mode and access list of the old one.
- A folder that exists is never renamed, since it may be a mount point. It receives the new files.
- The last step for each file is one rename, so a crash leaves the old content or all of the new.

A rename cannot cross volumes, so the new content is built at `staging_path`. `staging` removes it
after a failure, and removes what a killed process left there.
"""

from __future__ import annotations

import errno
import os
import shutil
import stat
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from hive import system

_NOT_OFFERED: Final = (errno.EPERM, errno.EINVAL, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP)
"""How a system refuses an owner or a mode: for this user, in this container, or on FAT."""
_ACCESS_LIST: Final = "system.posix_acl_access"


class DanglingLink(FileNotFoundError):
    """A symbolic link points to nothing, as it does while its volume is not mounted."""

    hint = "mount the volume that it points to, or correct the link"


def followed(path: Path) -> Path:
    """What a symbolic link points to, or else the path itself.

    Raises `DanglingLink` if the path, or a folder above it, is a link to nothing.
    """
    nearest = next(filter(os.path.lexists, (path, *path.parents)), path)
    if not nearest.is_symlink():
        return path
    real = Path(os.path.realpath(nearest))
    if not system.exists(nearest):
        raise DanglingLink(errno.ENOENT, f"{nearest} is a link to {real}, which does not exist")
    return real if nearest == path else path


def cause_of(error: OSError) -> OSError:
    """The `DanglingLink` behind an error, for which `mkdir` says "File exists"; else the error."""
    try:
        if isinstance(error.filename, str):
            followed(Path(error.filename))
    except OSError as cause:
        return cause
    return error


def staging_path(target: Path, suffix: str) -> Path:
    """A path on the target's own volume: inside a folder that exists, or else beside the target."""
    real = followed(target)
    name = real.name + suffix
    return real / name if real.is_dir() else real.with_name(name)


@contextmanager
def staging(path: Path) -> Iterator[Path]:
    """Deletes whatever is at the path, before the block and after it."""
    remove(path)
    try:
        yield path
    except BaseException:
        with suppress(OSError):  # the first error is the one to report
            remove(path)
        raise
    remove(path)


def replace(
    new: Path,
    target: Path,
    *,
    mode: int | None = None,
    overwrites: bool = True,
    syncs_directory: bool = True,
) -> None:
    """Syncs a finished file or folder, and moves it to `target` on the same volume.

    `mode` overrides that of the old file. Without `overwrites`, an existing file raises
    `FileExistsError`. Without `syncs_directory`, the caller syncs it, once for many files.
    """
    target = followed(target)
    if new.is_dir() and target.is_dir():
        for entry in sorted(new.iterdir()):
            replace(entry, target / entry.name, overwrites=overwrites)
        new.rmdir()
        return
    if new.is_dir():
        for entry in (*sorted(new.iterdir()), new):
            sync_file(entry)
        new.rename(target)
    else:
        _prepare(new, target, mode)
        if overwrites:
            new.rename(target)
        else:
            _rename_exclusively(new, target)
    if syncs_directory:
        sync_directory(target.parent)


def _prepare(new: Path, old: Path, mode: int | None) -> None:
    """Gives the new file the old one's owner, mode and access list, and makes it durable."""
    descriptor = os.open(new, os.O_RDONLY | os.O_NOFOLLOW)
    try:
        if system.exists(old):
            status = old.stat()
            mode = stat.S_IMODE(status.st_mode) if mode is None else mode
            _set_owner(descriptor, status)
            _copy_access_list(descriptor, old)
        if mode is not None:
            with _if_offered():
                os.fchmod(descriptor, mode)
        system.fsync(descriptor)
    finally:
        os.close(descriptor)


def _set_owner(descriptor: int, wanted: os.stat_result) -> None:
    """Only root can set the user, but any member can set the group."""
    present = os.fstat(descriptor)
    if present.st_gid != wanted.st_gid:
        with _if_offered():
            os.fchown(descriptor, -1, wanted.st_gid)
    if present.st_uid != wanted.st_uid:
        with _if_offered():
            os.fchown(descriptor, wanted.st_uid, -1)


def _copy_access_list(descriptor: int, old: Path) -> None:
    """With a POSIX access list, the mode's group bits are its mask, and not the group's rights.

    If the old file has no list, the new one loses the list that it inherited from its folder.
    """
    if sys.platform != "linux":
        return
    with _if_offered():
        if _ACCESS_LIST in os.listxattr(old):
            os.setxattr(descriptor, _ACCESS_LIST, os.getxattr(old, _ACCESS_LIST))
        elif _ACCESS_LIST in os.listxattr(descriptor):
            os.removexattr(descriptor, _ACCESS_LIST)


@contextmanager
def _if_offered() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if error.errno not in _NOT_OFFERED:
            raise


def _rename_exclusively(new: Path, target: Path) -> None:
    try:
        os.link(new, target)
    except OSError:  # without hard links, the error differs by system; any other cause recurs here
        os.close(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
        try:
            new.replace(target)
        except OSError:
            target.unlink()  # the empty placeholder would block a retry
            raise
    else:
        new.unlink()


def replace_file(
    path: Path,
    content: bytes | Iterable[bytes | memoryview],
    *,
    temporary: Path | None = None,
    mode: int | None = None,
    overwrites: bool = True,
    syncs_directory: bool = True,
) -> None:
    """Writes the content to a temporary file, and calls `replace`.

    `temporary` names that file, by default the target's name plus `.new`. Concurrent writers need
    different ones. The umask applies to a new file without `mode`, and without `overwrites`.

    A file that is itself a mount point, as in a container, cannot be renamed over. It is
    overwritten in place, which a full volume leaves intact but a crash may not.
    """
    path = followed(path)
    temporary = path.with_name(temporary.name if temporary else f"{path.name}.new")
    first_mode = mode or (0o600 if system.exists(path) else 0o666)
    temporary.unlink(missing_ok=True)
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL  # never follows a symbolic link
    descriptor = os.open(temporary, flags, first_mode)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.writelines([content] if isinstance(content, bytes) else content)
        if overwrites:
            replace(temporary, path, mode=mode, syncs_directory=syncs_directory)
        else:
            replace(temporary, path, overwrites=False)
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
        _overwrite(path, temporary.read_bytes())
    finally:
        with suppress(OSError):  # it is gone, or an earlier error is the one to report
            temporary.unlink()


def _overwrite(path: Path, content: bytes) -> None:
    """Appends first, so that a full volume refuses before any old byte has changed."""
    old_size = path.stat().st_size
    try:
        with path.open("ab") as file:
            file.write(content[old_size:])
    except OSError:
        os.truncate(path, old_size)
        raise
    with path.open("r+b") as file:
        file.write(content)
        file.truncate()
    sync_file(path)


def open_private(path: str, flags: int) -> int:
    """An `opener` for `open`, which creates a file that only its owner can read."""
    return os.open(path, flags, 0o600)


def duplicate(path: Path, target: Path) -> None:
    """Gives a file a second, durable name. A volume without hard links gets a copy."""
    try:
        os.link(path, target)
    except OSError:
        target.touch(0o600)
        shutil.copyfile(path, target)
        _prepare(target, path, None)
    sync_directory(target.parent)


def inherit_owner(path: Path) -> None:
    """Gives a file or folder that root has just created to the owner of the folder around it."""
    if os.geteuid() == 0:
        status = path.parent.stat()
        with _if_offered():
            os.chown(path, status.st_uid, status.st_gid, follow_symlinks=False)


def remove(path: Path) -> None:
    """Deletes a file, a link or a whole folder, if there is one."""
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    elif os.path.lexists(path):  # on a read-only volume, `unlink` fails also for a missing file
        path.unlink(missing_ok=True)


def rename_durably(path: Path, target: Path) -> None:
    """Renames a file or directory whose content is already durable, replacing `target`."""
    path.rename(target)
    sync_directory(target.parent)
    if path.parent != target.parent:
        sync_directory(path.parent)


def sync_file(path: Path) -> None:
    """Makes the content of a file durable, such as one that a library wrote."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        system.fsync(descriptor)
    finally:
        os.close(descriptor)


def sync_directory(directory: Path) -> None:
    """Makes the names in a directory durable."""
    sync_file(directory)
