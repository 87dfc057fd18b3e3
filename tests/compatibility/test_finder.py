import inspect
import pkgutil
from importlib import import_module

from hive.compat.finder import rows


def test_every_row_names_the_defining_module_and_a_target_that_exists():
    for module, member, target in rows("members.txt"):
        path, _, keyword = member.partition("(")
        owner = getattr(import_module(module), path.partition(".")[0])
        assert owner.__module__ == module, member
        if keyword and ":" not in target:
            assert target in inspect.signature(pkgutil.resolve_name(f"{module}:{path}")).parameters
        elif ":" in target:
            assert pkgutil.resolve_name(target), member
        else:
            first = target.partition(".")[0]
            ours = [each for each in owner.__mro__ if each.__module__.startswith("hive.")]
            source = "".join(map(inspect.getsource, ours))
            assert hasattr(owner, first) or f"{first}:" in source or f".{first}" in source, member
