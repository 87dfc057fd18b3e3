import json
import os
import shlex
import tarfile

import pytest
from click.testing import CliRunner

from cli.main import main
from tests.compatibility.release import FIXTURES
from tests.compatibility.walkthrough import PASSPHRASE


@pytest.fixture
def files(tmp_path, monkeypatch):
    """Unpacks the files that the release made, and changes into their folder."""
    with tarfile.open(FIXTURES / "files.tar.xz") as archive:
        archive.extraction_filter = lambda member, path: member  # keyrings need their modes
        archive.extractall(tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def hive():
    """Runs `hive LINE --json` in this process and returns the parsed output."""

    def run(line):
        if line.endswith("--backup-passphrase-fd"):
            reading, writing = os.pipe()
            os.write(writing, PASSPHRASE.encode())
            os.close(writing)
            line += f" {reading}"
        runner = CliRunner(env={"HIVE_PASSPHRASE_FD": None})
        result = runner.invoke(main, [*shlex.split(line), "--json"], catch_exceptions=False)
        assert result.exit_code == 0, f"hive {line}\n{result.output}"
        return json.loads(result.stdout)

    return run
