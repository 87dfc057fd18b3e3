"""No part of a node can be built without a collaborator that the product always gives it.

Such a default would serve only tests and simulations, which would then run a configuration that
never ships. They take their stand-ins from builders, as in `tests/support/protocol/builders.py`.
"""

import ast
import re

import pytest

from tests.support.architecture.source_tree import Source, sources

PARTS = ("hive/api", "hive/node", "hive/policy", "hive/protocol", "hive/server", "hive/trust")
PLAIN_DATA = re.compile(r"(bool|bytes|dict|float|int|list|str|tuple|Mapping|Sequence)\b")


def is_stand_in(annotation, default):
    """Whether the default is a lambda, or None in place of an object."""
    is_none = isinstance(default, ast.Constant) and default.value is None
    is_object = annotation is not None and not PLAIN_DATA.match(ast.unparse(annotation))
    return isinstance(default, ast.Lambda) or (is_none and is_object)


def optional_collaborators(cls):
    """The name of each, with its position; None if it is passed by keyword only."""
    for method in cls.body:
        if isinstance(method, ast.FunctionDef) and method.name == "__init__":
            return _optional_parameters(method.args)
    fields = [node for node in cls.body if isinstance(node, ast.AnnAssign)]
    return {
        field.target.id: position
        for position, field in enumerate(fields)
        if isinstance(field.value, ast.Lambda)  # a field that is None is usually data
    }


def _optional_parameters(arguments):
    positional = [*arguments.posonlyargs, *arguments.args][1:]
    with_default = zip(reversed(positional), reversed(arguments.defaults), strict=False)
    by_keyword = zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True)
    return {
        parameter.arg: positional.index(parameter) if parameter in positional else None
        for parameter, default in (*with_default, *by_keyword)
        if is_stand_in(parameter.annotation, default)
    }


def module_of(source):
    return source.name.removesuffix(".py").replace("/", ".")


def constructor_calls(source):
    """Each call of a bare name, with the module that the name comes from."""
    origins = {
        alias.asname or alias.name: (node.module, alias.name)
        for node in source.nodes
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }
    for node in source.nodes:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            yield origins.get(node.func.id, (module_of(source), node.func.id)), node


def omits(call, name, position):
    is_positional = position is not None and position < len(call.args)
    is_unpacked = any(isinstance(argument, ast.Starred) for argument in call.args)
    is_named = any(keyword.arg in (name, None) for keyword in call.keywords)
    return not (is_positional or is_unpacked or is_named)


def needless_defaults(product):
    """The optional collaborators that every call in the product passes."""
    calls = {}
    for source in product:
        for target, call in constructor_calls(source):
            calls.setdefault(target, []).append(call)
    return [
        f"{source.name}: {cls.name}({name})"
        for source in product
        if source.name.startswith(PARTS)
        for cls in source.nodes
        if isinstance(cls, ast.ClassDef)
        for name, position in optional_collaborators(cls).items()
        if not any(
            omits(call, name, position) for call in calls.get((module_of(source), cls.name), ())
        )
    ]


@pytest.mark.integration
def test_no_collaborator_is_optional_only_for_tests():
    assert needless_defaults(sources("hive", "cli")) == [], "make these arguments required"


@pytest.mark.parametrize(
    ("body", "call", "is_reported"),
    [
        ("def __init__(self, check: Check | None = None): ...", "Queue(check)", True),
        ("def __init__(self, *, check=lambda: True): ...", "Queue(check=check)", True),
        ("check: Callable[[], bool] = lambda: True", "Queue(check)", True),
        ("def __init__(self, check: Check | None = None): ...", "Queue()", False),
        ("def __init__(self, check: Check): ...", "Queue(check)", False),
        ("def __init__(self, count: int | None = None): ...", "Queue(3)", False),
    ],
)
def test_the_scan_reports_a_default_that_the_product_never_uses(body, call, is_reported):
    product = [
        Source("hive/protocol/queue.py", f"class Queue:\n    {body}"),
        Source("hive/node/assembly.py", f"from hive.protocol.queue import Queue\n{call}"),
    ]
    expected = ["hive/protocol/queue.py: Queue(check)"] if is_reported else []
    assert needless_defaults(product) == expected
