"""Builds single parts, with stand-ins for the arguments that a test leaves out."""

from hive.node import clocks
from hive.node.concurrency.origins import DIRECT
from hive.node.runtime.followers.indexer import Indexer
from hive.node.runtime.inbox import Inbox


def make_indexer(reader, make, failed=lambda reason: None, reranker=None, *, is_local=True):
    return Indexer(reader, make, failed, reranker, is_local=is_local)


def make_inbox(
    read=clocks.read,
    org_of=lambda peer: b"",
    origin_of=lambda untrusted, sender_org: DIRECT,
    is_paused=lambda flow: False,
):
    return Inbox(read, org_of, origin_of, is_paused)
