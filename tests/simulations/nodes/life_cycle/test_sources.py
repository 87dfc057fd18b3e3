"""The step `sync` runs the batched edits, also with kills, and the model finds faults in them."""

import pytest

from hive.api.calls.call import Call
from hive.importers.rows.adoption import Adoption
from hive.memory.deltas.delta import Kind
from hive.memory.erasure.passages import Passages
from hive.store.erased_passages import ErasedIndex
from simulations.nodes.life_cycle.sources import BATCH_OPERATIONS
from simulations.nodes.runner import run_script
from simulations.nodes.script import parse_script

pytestmark = pytest.mark.integration

SEED = 1
SCRIPT = """
    0 acme-1 deploy shape=standby
    1 acme-1 sync in=commons/notes
    2 acme-1 sync in=commons/notes change=edit
    3 acme-2 sync in=commons/notes change=drop
    4 acme-1 sync in=commons/notes change=edit amid=crash
    5 acme-1 settle
    6 acme-1 sync in=commons/notes
    9 acme-2 sync in=commons/notes change=drop amid=crash"""


def run(script=SCRIPT):
    return run_script(SEED, parse_script(script.strip().splitlines()))


def test_the_next_sync_finishes_after_a_killed_import_or_a_crashed_node():
    report = run()
    assert report.violations == []
    assert report.operations >= set(BATCH_OPERATIONS)
    assert report.counts["syncs killed"]
    assert report.counts["steps unavailable"]


def test_rows_that_are_approved_after_their_file_has_changed_are_updated_or_ended():
    script = """
        0 acme-1 deploy shape=standby
        1 acme-1 policy in=acme/shared approval=write
        2 acme-1 sync in=acme/shared
        3 acme-1 sync in=acme/shared change=drop
        4 acme-1 approve
        5 acme-1 policy in=acme/shared
        6 acme-1 settle"""
    assert run(script).violations == []


@pytest.mark.parametrize("kind", [Kind.SUPERSEDE, Kind.INVALIDATE], ids=lambda kind: kind.name)
def test_a_batch_that_acknowledges_an_unwritten_edit_is_found(monkeypatch, kind):
    write = Call.write

    async def skip_last(call, namespace, drafts):
        if len(drafts) < 2 or drafts[0].kind != kind:
            return await write(call, namespace, drafts)
        ids = await write(call, namespace, drafts[:-1])
        return (*ids, ids[-1])

    monkeypatch.setattr(Call, "write", skip_last)
    (violation,) = run().violations
    assert violation.text.startswith("rows after a sync")


def test_a_sync_that_takes_a_killed_batch_for_written_is_found(monkeypatch):
    def trust_batches(adoption, source):
        history = adoption._history
        last_ids = {record.last.record: record.last.id for record in history.records(source.id)}
        for batch in history.unfinished(source.id):
            history.finish(batch.id, [last_ids.get(event.record) for event in batch.events])

    monkeypatch.setattr(Adoption, "finish_batches", trust_batches)
    (violation,) = run().violations
    assert violation.text.startswith("rows after a sync")


ERASURES = """
    0 acme-1 deploy shape=standby
    1 acme-1 sync in=commons/notes about=Mara
    2 acme-1 erase-subject about=Mara
    3 acme-1 settle
    4 acme-1 sync in=commons/notes about=Mara
    5 acme-1 sync in=commons/notes about=Ivor
    6 acme-1 sync in=commons/notes change=edit about=Mara
    7 acme-1 settle
    8 acme-2 sync in=commons/notes"""


def test_an_erased_subject_stays_out_and_the_other_rows_arrive():
    assert run(ERASURES).violations == []


@pytest.mark.parametrize(
    ("terms", "check"),
    [([], "erased subjects that a sync brought back"), (["any"], "rows withheld for a subject")],
    ids=["no term is found", "a term is found everywhere"],
)
def test_a_wrong_search_for_terms_is_found(monkeypatch, terms, check):
    monkeypatch.setattr(ErasedIndex, "terms_in", lambda index, text: terms)
    (violation,) = run(ERASURES).violations
    assert violation.text.startswith(check)


def test_an_import_that_withholds_for_one_shared_word_is_found(monkeypatch):
    monkeypatch.setattr(Passages, "text_clues", lambda passages: [frozenset(["pnote"])])
    monkeypatch.setattr(Passages, "marks", frozenset(["pnote"]))
    monkeypatch.setattr("hive.api.erasure.import_check._holders", lambda *_: iter(()))
    (violation,) = run(ERASURES).violations
    assert violation.text.startswith("rows after a sync")
