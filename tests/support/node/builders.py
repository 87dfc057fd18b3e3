"""Builds single parts, with stand-ins for the arguments that a test leaves out."""

from hive.node import clocks
from hive.node.concurrency.origins import DIRECT
from hive.node.runtime.followers.indexer import Indexer
from hive.node.runtime.inbox import Inbox
from hive.node.runtime.queries.aggregator import Aggregator


def make_indexer(reader, make, failed=lambda reason: None, reranker=None, **given):
    stand_ins = {
        "correct": _uncorrected,
        "is_busy": lambda: False,
        "is_awaited": lambda: False,
        "log_repair": failed,
    }
    return Indexer(reader, make, failed, reranker, **(stand_ins | given))


async def _uncorrected(wanted, namespaces):
    return wanted


def make_aggregator(driver):
    async def no_rows(namespaces):
        return []

    return Aggregator(driver, lambda: True, uncommitted_rows=no_rows, expired_rows=no_rows)


def make_inbox(
    read=clocks.read,
    org_of=lambda peer: b"",
    origin_of=lambda untrusted, sender_org: DIRECT,
    is_paused=lambda flow: False,
):
    return Inbox(read, org_of, origin_of, is_paused)
