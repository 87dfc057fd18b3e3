from collections import Counter

import pytest

from hive.api.calls.call import Call
from hive.api.watches.feed import Feed
from hive.api.watches.feed_filter import Version
from hive.search.ranking import question
from tests.api.watches.helpers import open_site
from tests.support.node.node_world import run


@pytest.fixture
def on_site(tmp_path):
    async def main(test):
        async with open_site(tmp_path) as site:
            await test(site)

    return lambda test: run(main, test)


@pytest.fixture
def work(monkeypatch):
    """Counts the calls of the costly steps."""
    counts = Counter()

    def count(owner, name):
        original = getattr(owner, name)

        def counted(*arguments, **named):
            counts[owner.__name__ if name == "__init__" else name] += 1
            return original(*arguments, **named)

        monkeypatch.setattr(owner, name, counted)

    count(Feed, "_scan")
    count(Version, "__init__")
    count(Call, "authorise")
    count(Call, "may_read")
    count(question, "analyse_texts")
    return counts
