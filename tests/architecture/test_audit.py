"""No route returns content without passing the read log (`hive/api/audit/recording.py`).

`tests/api/test_stored_text.py` checks that the log can find the content of every answer.
"""

import re
from pathlib import Path

from tests.support.architecture.source_tree import python_files

ROOT = Path(__file__).parents[2]


def test_only_the_dispatcher_runs_handlers_and_no_interface_reads_the_store():
    def matching(pattern, *folders):
        files = python_files(*folders)
        return sorted(str(x.relative_to(ROOT)) for x in files if re.search(pattern, x.read_text()))

    assert matching(r"\.handler\(", "hive/api", "hive/server", "hive/client", "cli") == [
        "hive/api/service.py"
    ]
    assert not matching(r"node\.(store|recaller|indexer|graph)\b", "hive/server", "hive/client")
