"""Does before a fork what hive does on first use, and every forked process would repeat.

It also serves the releases, so it imports hive only inside its functions.
"""

import sys
from contextlib import suppress
from importlib import import_module
from pathlib import Path

LOADED_ON_DEMAND = (
    "cryptography.x509",
    "encodings.idna",
    "hive.cli.common.session",
    "hive.client.client",
    "hive.client.embedded",
    "hive.node.listener",
    "hive.node.retirement.service",
    "hive.protocol.aggregates.asker",
    "hive.protocol.neighbours",
    "hive.protocol.replication",
    "hive.search.index",
    "hive.search.ranking.page",
    "hive.server.control",
    "hnswlib",
    "lmdb",
    "pydantic_core",
    "simsimd",
    "tantivy",
    "tomlkit",
)
"""Each version of hive has only some of these."""


def is_working_tree():
    """Other builds start too few processes to repay the costlier steps."""
    return Path(import_module("hive").__file__).parents[1].samefile(Path(__file__).parents[2])


def preload_commands():
    import_module("hive.cli.main")
    if is_working_tree():
        main = sys.modules["hive.cli.main"].main
        for name in main.list_commands(None):
            if name not in ("bench", "demo", "simulate"):
                main.get_command(None, name)
    preload_node()


def preload_node():
    if "hive.api" in sys.modules:  # release 0.1 has none
        import_module("hive.api.registry").operations()
    if "hive.lazy_dataclass" not in sys.modules:  # the early releases load everything at once
        return
    for name in LOADED_ON_DEMAND:
        with suppress(ModuleNotFoundError):
            import_module(name)
    lazy_members = ["__init__", "__dataclass_fields__"]
    if is_working_tree():
        lazy_members += ["__eq__", "SHAPE"]
        import_module("hive.search.embedders.static").StaticEmbedder().embed(["load the model"])
    for name, module in list(sys.modules.items()):
        for value in list(vars(module).values()) if name.startswith("hive.") else ():
            for member in lazy_members if isinstance(value, type) else ():
                getattr(value, member, None)
