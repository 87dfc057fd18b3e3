"""The import hook that serves `modules.txt` and `members.txt`.

An old path gives the very module that replaced it, with renamed classes under their old names too.
Where the old path is still in use, names that it lacks are looked up in the replacement. Nothing is
imported before it is asked for.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any, Final

from hive.compat import members

_PACKAGE: Final = "(package)"


def rows(table: str) -> Iterator[tuple[str, str, str]]:
    """The module, the name (or "") and the target of each row of a table in this folder."""
    with open(os.path.join(os.path.dirname(__file__), table), encoding="utf-8") as lines:
        for line in lines:
            if line.strip() and not line.startswith("#"):
                old, target = line.split(" -> ")
                module, _, name = old.strip().partition(":")
                yield module, name, target.strip()


def _moved() -> dict[str, tuple[str, dict[str, str]]]:
    moved: dict[str, tuple[str, dict[str, str]]] = {}
    for module, name, target in rows("modules.txt"):
        current, renamed = moved.get(module, (module, {}))
        moved[module] = (current, {**renamed, name: target}) if name else (target, renamed)
    return moved


def _members() -> dict[str, list[tuple[str, str]]]:
    found: dict[str, list[tuple[str, str]]] = {}
    for module, member, target in rows("members.txt"):
        found.setdefault(module, []).append((member, target))
    return found


MOVED: Final = _moved()
"""Released module -> (current module, {released name: "name" or "module:name"})."""
_MEMBERS: Final = _members()


def _resolve(old: str, name: str) -> Any:
    current, renamed = MOVED[old]
    module, _, attribute = renamed.get(name, name).rpartition(":")
    return getattr(import_module(module or current), attribute)


class _AliasLoader(SourceFileLoader):
    """Loads a path that no longer exists."""

    def exec_module(self, module: ModuleType) -> None:
        current, renamed = MOVED[self.name]
        if current == _PACKAGE:
            module.__path__ = []
        target = module if current in (_PACKAGE, self.name) else import_module(current)
        for name in renamed:
            vars(target).setdefault(name, _resolve(self.name, name))
        sys.modules[self.name] = target

    def get_code(self, fullname: str) -> CodeType | None:
        """Lets `python -m OLD_PATH` run the replacement."""
        run = f"import runpy; runpy.run_module({MOVED[self.name][0]!r}, run_name='__main__')"
        return self.source_to_code(run, "<moved>")


class _FallbackLoader(SourceFileLoader):
    """Loads a module that exists, and adds the released names and members that it has lost."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        for member, target in _MEMBERS.get(self.name, ()):
            members.apply(module, member, target)
        if self.name not in MOVED:
            return
        current, renamed = MOVED[self.name]
        folders = getattr(module, "__path__", [])

        def released(name: str) -> Any:
            if name in renamed:
                return _resolve(self.name, name)
            if current != self.name:
                if name == "__all__":
                    names = (*vars(module), *vars(import_module(current)), *renamed)
                    return [each for each in names if not each.startswith("_")]
                if not name.startswith("_") and PathFinder.find_spec(name, folders) is None:
                    return _resolve(self.name, name)
            raise AttributeError(f"module {self.name!r} has no attribute {name!r}")

        vars(module)["__getattr__"] = released


class MovedFinder:
    """The `sys.meta_path` entry that serves both tables."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name not in MOVED and name not in _MEMBERS:
            return None
        # The package `hive.law` is an alias, so its search path leads to the current files.
        parent = name.rpartition(".")[0]
        is_below_alias = getattr(sys.modules.get(parent), "__name__", parent) != parent
        spec = None if is_below_alias else PathFinder.find_spec(name, path)
        if spec is None or spec.origin is None:
            return ModuleSpec(name, _AliasLoader(name, __file__)) if name in MOVED else None
        spec.loader = _FallbackLoader(name, spec.origin)
        return spec
