"""Helpers that several test files of this package use."""

from hive.protocol.ports import is_dropped
from hive.wire.ids import DeltaId

SPACE = "commons/notes"


async def put(node, text, key="k", **fields):
    return (await node.call("remember", text=text, key=key, namespace=SPACE, **fields))["id"]


async def texts(node, verb, **arguments):
    return [each["text"] for each in (await node.call(verb, **arguments))["memories"]]


def is_gone(node, id):
    held = node.node.store.delta(DeltaId(bytes.fromhex(id)))
    return held is not None and is_dropped(node.node.store, held)


def is_on_disk(home, text):
    files = [file for file in home.path.rglob("*") if file.is_file()]
    return any(text.encode() in file.read_bytes() for file in files)
