"""Builds the package `hive_client` from `hive.client` and the modules that it imports.

`hive.client.X` becomes `hive_client.X`, and any other `hive.X` becomes `hive_client._core.X`, so
the package can be installed beside the full `hive`. Only the names in import statements change.
Imports inside functions and for type checking are not followed: they lead to the node.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

PACKAGE: Final = "hive_client"
LEFT_OUT: Final = ("async_embedded.py", "embedded.py", "hatch_build.py", "owner.py", "signing")
_IMPORT: Final = re.compile(r"^( *from )(hive[\w.]*)(?= import )", re.MULTILINE)


def sources(hive: Path) -> dict[str, str]:
    """The text of each file of the package, by its path in the wheel."""
    files = (hive / "client").rglob("*.py")
    pending = [each for each in files if {each.name, each.parent.name}.isdisjoint(LEFT_OUT)]
    found = {f"{PACKAGE}/py.typed": "", f"{PACKAGE}/_core/__init__.py": ""}
    while pending:
        path = pending.pop()
        module = ".".join(("hive", *path.relative_to(hive).with_suffix("").parts))
        name = _renamed(module).replace(".", "/") + ".py"
        if name not in found:
            text = path.read_text(encoding="utf-8")
            found[name] = _IMPORT.sub(lambda match: match[1] + _renamed(match[2]), text)
            pending += _imported_files(hive, text)
    return found


def _renamed(module: str) -> str:
    return re.sub(r"^hive\b", f"{PACKAGE}._core", re.sub(r"^hive\.client\b", PACKAGE, module))


def _imported_files(hive: Path, text: str) -> Iterator[Path]:
    """The files of hive that a module's top-level imports load, with their packages."""
    for statement in ast.parse(text).body:
        if isinstance(statement, ast.ImportFrom) and f"{statement.module}.".startswith("hive."):
            for alias in statement.names:
                path = hive
                for part in f"{statement.module}.{alias.name}".split(".")[1:]:
                    path /= part
                    yield from filter(Path.is_file, (path / "__init__.py", path.with_suffix(".py")))


class ClientPackage(BuildHookInterface[Any]):
    """Adds the package to a wheel or an sdist. An unpacked sdist already contains it."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        self._scratch = TemporaryDirectory()
        if version == "editable":
            raise ValueError("hive-client is generated, so install it without --editable")
        if (root / PACKAGE).is_dir():
            return
        files = sources(root.parent)
        files[f"{PACKAGE}/LICENSE"] = (root.parents[1] / "LICENSE").read_text(encoding="utf-8")
        for name, text in files.items():
            path = Path(self._scratch.name, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
            build_data["force_include"][str(path)] = name

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._scratch.cleanup()
