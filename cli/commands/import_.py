"""`hive import`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import click

from ..command import command
from ..importing import BUNDLE, Item, batches, destination, files_of, items_of_all
from ..inputs import NAMESPACE, read_file_bounded
from ..marks import Marks, marks_file
from ..output import REFUSED
from ..progress import bar
from ..session import Session

if TYPE_CHECKING:
    from hive.client.client import Client

_LEFT_OUT_SHOWN = 5
_LIKELY = (
    "logs must be imported in order, so import earlier bundles first; otherwise run `hive doctor` "
    "to see what was refused"
)


@command("import", example="hive import notes/ --namespace acme/research")
@click.argument("path", type=click.Path(path_type=Path, exists=True, readable=True))
@click.option(
    "-n",
    "--namespace",
    type=NAMESPACE,
    help="The namespace to write to.  [default: the home's namespace]",
)
@click.option("-a", "--agent", help="The agent to write as.  [default: the home's agent]")
@click.option(
    "--again", is_flag=True, help="Re-import memories that were imported and later forgotten."
)
def import_(
    session: Session, path: Path, namespace: str | None, agent: str | None, again: bool
) -> None:
    """Import a file or directory: Markdown, text, or JSON Lines with `text`, `source` and `tags`.

    Markdown is split at headings and paragraphs, and text at blank lines. Hidden files are skipped.
    All input is validated before anything is written. Content that was already imported is skipped,
    so an interrupted import resumes where it stopped, and forgotten memories stay forgotten unless
    you pass `--again`. A `.bundle` from `hive export` goes through the ingress checks; the exit
    code is 3 if any of it is refused.
    """
    if path.suffix.lower() == BUNDLE:
        if namespace or agent or again:
            raise click.UsageError("a bundle is imported unchanged: omit the options")
        _take_bundle(session, path)
        return
    files, others = files_of(path)
    items = items_of_all({file: _name(path, file) for file in files})
    if others:
        shown = ", ".join(str(each) for each in others[:_LEFT_OUT_SHOWN])
        session.say(f"Skipped {len(others)} unsupported files or directory links: {shown}")
    with session.client() as client:
        where = client.call("destination", namespace=namespace, agent=agent)
        done = _Import(client, marks_file(session.home), where).run(items, again)
    done = {"files": len(files), **done, "other_files": len(others)}
    session.emit(
        done, f"{done['imported']} imported, {done['known']} already known, {len(files)} files"
    )


def _name(path: Path, file: Path) -> str:
    return file.relative_to(path).as_posix() if path.is_dir() else file.name


def _take_bundle(session: Session, path: Path) -> None:
    import base64

    from hive.memory.bundle import FILE_BYTES_MAX

    content = read_file_bounded(path, FILE_BYTES_MAX)
    done = session.call("take_bundle", bundle=base64.b64encode(content).decode("ascii"))
    admitted, absent = done.get("admitted", 0), done.get("absent", 0)  # an older node does not say
    known = max(0, done["count"] - absent - admitted)
    session.emit(done, f"{admitted} of {done['count']} admitted, {known} already known")
    if absent:
        refused = [outcome for outcome in done["outcomes"] if outcome != "admitted"]
        why = refused[0] if refused else _LIKELY
        session.say(f"{absent} of them are not in this store: {why}")
        click.get_current_context().exit(REFUSED)


class _Import:
    """One run: what is new goes in portions, each marked before and after."""

    def __init__(self, client: Client, marks_file: Path, where: Mapping[str, str]) -> None:
        self._client = client
        self._marks_file = marks_file
        self._where = {"namespace": where["namespace"], "agent": where["author"]}
        self._key = destination(where["namespace"], where["author"])

    def run(self, items: list[Item], is_again: bool) -> dict[str, int]:
        """Counts of what was imported and of what was known; `is_again` believes no mark."""
        wanted = {item.digest(self._key): item for item in items}
        with Marks(self._marks_file) as marks:
            if is_again:
                marks.doubt(wanted)
            self._settle_doubt(marks, wanted)
            fresh = [item for key, item in wanted.items() if key not in marks.taken]
            with bar("importing", len(fresh)) as advance:
                for portion in batches(fresh):
                    self._hand_over(marks, portion)
                    advance(len(portion))
        return {"imported": len(fresh), "known": len(items) - len(fresh)}

    def _hand_over(self, marks: Marks, portion: list[Item]) -> None:
        digests = [item.digest(self._key) for item in portion]
        marks.ask(digests)
        plain = [item.as_argument() for item in portion]
        self._client.call("remember_many", items=plain, **self._where)
        marks.take(digests)

    def _settle_doubt(self, marks: Marks, wanted: dict[str, Item]) -> None:
        """What was handed over by a run that was killed, or to a store that is gone."""
        doubtful = {key: item for key, item in wanted.items() if key in marks.in_doubt}
        if doubtful:
            from hive.node.views import content_digest

            kept = set(self._client.call("remembered", **self._where)["texts"])
            found = {key: content_digest(item.text, item.tags) for key, item in doubtful.items()}
            marks.take([key for key, digest in found.items() if digest in kept])
