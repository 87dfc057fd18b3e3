import json

import pytest

from hive.importers.files import read


@pytest.fixture
def parsed(tmp_path):
    def parsed(name, content, encoding="utf-8"):
        text = content if isinstance(content, str) else json.dumps(content, indent=1)
        (tmp_path / name).write_bytes(text.encode(encoding))
        return read(tmp_path / name, name)

    return parsed
