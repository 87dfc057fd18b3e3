from __future__ import annotations

from pathlib import Path

import pytest

from cli.common.output import exit_code_of
from cli.common.partial_writes import reporting_progress
from hive.client.client import Client
from hive.errors import ConfigError, HiveError, StoreError
from hive.importers import links
from tests.support.cli.shell import Laptop


def test_a_refused_import_writes_no_batch(laptop: Laptop, folder: Path, monkeypatch) -> None:
    monkeypatch.setattr(links, "BATCH_COUNT", 1)
    private = laptop.ask("remember", "private")["id"]
    (folder / "l.csv").write_text(f"subject,relation,object\na,b,c\n{private},b,c\n")
    assert "replicated more widely" in laptop.type("kg", "import", "l.csv", "-n", "commons").stderr
    assert laptop.ask("kg", "query", "a")["links"] == []


def test_a_partial_import_says_what_it_wrote(laptop: Laptop, folder: Path, monkeypatch) -> None:
    call, batches = Client.call, []

    def fail_second_batch(client, operation, **arguments):
        if operation == "link_many" and not arguments.get("dry_run"):
            batches.append(arguments["links"])
            if len(batches) == 2:
                raise StoreError("the disk is full")
        return call(client, operation, **arguments)

    monkeypatch.setattr(links, "BATCH_COUNT", 1)
    monkeypatch.setattr(Client, "call", fail_second_batch)
    (folder / "l.csv").write_text("subject,relation,object\na,b,c\nd,b,c\n")
    assert "1 links were imported" in laptop.type("kg", "import", "l.csv").stderr


@pytest.mark.parametrize(("written", "code"), [("", 2), ("3 were written", 1)])
def test_bad_input_after_a_write_exits_1(written: str, code: int) -> None:
    with pytest.raises(HiveError) as caught, reporting_progress(lambda: written):
        raise ConfigError("bad input")
    assert (exit_code_of(caught.value), caught.value.hint) == (code, written)
