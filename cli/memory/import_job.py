"""What `hive import` and `hive kg import` share: options, connection, dry run and confirmation."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import click

from hive.errors import StateError
from hive.node.layout import CONFIG_FILE

from ..common.command import F
from ..common.flags import refuse_flags, typed_flags
from ..common.output import plain
from ..common.partial_writes import reporting_progress
from ..common.progress import bar
from ..common.session import Session

if TYPE_CHECKING:
    from hive.client.client import Client
    from hive.importers.marks import Marks
    from hive.importers.model import Document, Report
    from hive.importers.writing import Importer

SOURCE_LENGTH_MAX: Final = 200
_OPTIONS: Final = (
    click.option("--sync", is_flag=True, help="Also end what the source no longer has."),
    click.option(
        "--source",
        metavar="NAME",
        help="Continue the source of this name, whatever its file is called.  [default: the path]",
    ),
    click.option("--dry-run", is_flag=True, help="Show counts and examples, and write nothing."),
    click.option("-y", "--yes", is_flag=True, help="Sync an empty source, or end most of one."),
    click.option("--again", is_flag=True, help="Also import what was imported and later erased."),
    click.option(
        "--url",
        metavar="URL",
        help="Use the node at this URL, with the token in $HIVE_TOKEN.  "
        "[default: $HIVE_URL, if there is no home]",
    ),
)


def shared_options(function: F) -> F:
    for option in reversed(_OPTIONS):
        function = option(function)
    return function


class Outcome(NamedTuple):
    report: Report
    importers: Mapping[str, Importer]
    """Those that ran, by namespace."""
    examples: dict[str, list[str]] | None = None
    """Set in a dry run."""

    def emit(self, session: Session, data: Mapping[str, Any], text: str) -> None:
        if self.examples is not None:
            data = {**data, "dry_run": True, "examples": self.examples}
            lines = [f"  {kind}: {line}" for kind, some in self.examples.items() for line in some]
            text = "\n".join(["Dry run. An import would report:", text, *map(plain, lines)])
        session.emit(data, text)
        report = self.report
        for count, noun in ((report.forgotten, "memories"), (report.links_forgotten, "links")):
            if count:
                session.say(f"Skipped {count} forgotten or expired {noun}; see `--again`.")
        if report.outdated:
            session.say(
                f"{report.outdated:,} entries look outdated: the source no longer has them. "
                "`--sync` ends them."
            )


@dataclass
class Job:
    """One run of an import command."""

    session: Session
    path: Path
    namespace: str | None = None
    agent: str | None = None
    again: bool = False
    keep_old: bool = False
    key: Sequence[str] = ()
    sync: bool = False
    source: str | None = None
    dry_run: bool = False
    yes: bool = False
    url: str | None = None

    def __post_init__(self) -> None:
        if self.sync and self.keep_old:
            raise click.UsageError("--sync and --keep-old exclude each other")
        if self.sync and self.is_piped and not self.source:
            raise click.UsageError("a pipe has no lasting path: name it with --source")
        name = self.source
        if name is not None and not (name.strip() and name.isprintable()):
            raise click.BadParameter("it must be printable text", param_hint="'--source'")
        if name and len(name) > SOURCE_LENGTH_MAX:
            raise click.BadParameter(
                f"over {SOURCE_LENGTH_MAX} characters", param_hint="'--source'"
            )
        if self.url is not None:
            refuse_flags("with --url", "--home")
        elif not (self.has_node or typed_flags("--home")):
            # Beside a home, the variable may be meant for `hive mcp`, and must not divert notes.
            self.url = os.environ.get("HIVE_URL") or None
        if self.url is not None and not self.url.startswith(("http://", "https://")):
            raise click.UsageError("the URL must start with http:// or https://")

    @property
    def has_node(self) -> bool:
        return bool(self.url) or os.path.exists(self.session.home / CONFIG_FILE)

    @property
    def is_piped(self) -> bool:
        path = self.path
        is_stream = path.exists() and not (path.is_dir() or path.is_file())
        return is_stream or str(path) in ("-", "/dev/stdin")

    @property
    def may_skip_files(self) -> bool:
        """Whether a file that is unchanged since its last import has the same result."""
        return not (self.is_piped or self.again or self.sync or self.source or self.key or self.url)

    def name_of(self, file: Path) -> str:
        """What sources call a file."""
        if file == self.path:
            return self.source or file.name
        relative = file.relative_to(self.path).as_posix()
        return f"{self.source}/{relative}" if self.source else relative

    def _location_of(self, file: Path) -> str:
        from hive.importers.model import named_location, real_path

        if self.source:
            return (named_location(self.source) / file.relative_to(self.path)).as_posix()
        return str(file.resolve()) if file.is_dir() else real_path(file)

    @contextmanager
    def connected(self) -> Iterator[tuple[Client, Marks]]:
        from hive.client.client import connect
        from hive.importers.marks import Marks, marks_file

        if self.url:
            url = self.url.rstrip("/").removesuffix("/mcp")
            token = os.environ.get("HIVE_TOKEN") or None
            with connect(url, token=token, ca_file=os.environ.get("HIVE_CA_FILE")) as client:
                yield client, Marks(None)
        else:
            with self.session.client() as client, Marks(marks_file(self.session.home)) as marks:
                yield client, marks

    def run(
        self,
        client: Client,
        marks: Marks,
        documents: Sequence[Document],
        present: Iterable[Path],
        *,
        has_only_links: bool = False,
    ) -> Outcome:
        """`present` has all the source's files, also those that were not read."""
        importers = self._plan(client, marks, documents, present, has_only_links)
        doubts = [x.preview.doubt() for x in importers.values() if self.sync and not self.yes]
        doubt = "; ".join(filter(None, doubts))
        if self.dry_run:
            return _previewed(list(importers.values()), doubt)
        if doubt and not self.session.can_ask:
            hint = "check it with `--dry-run`, and pass `--yes` if that is intended"
            raise StateError(f"{doubt}; nothing was changed", hint=hint)
        if doubt:
            self.session.confirm(plain(f"Warning: {doubt}. Continue?"))
        reports = []
        with (
            bar("importing", sum(x.write_count for x in importers.values())) as advance,
            reporting_progress(
                lambda: "; ".join(filter(None, (x.progress() for x in importers.values())))
            ),
        ):
            for importer in importers.values():
                reports.append(importer.run(advance))
                marks.record_outcomes(importer.outcomes())
        return Outcome(_total(reports), importers)

    def _plan(
        self,
        client: Client,
        marks: Marks,
        documents: Sequence[Document],
        present: Iterable[Path],
        has_only_links: bool,
    ) -> dict[str, Importer]:
        from hive.importers.marks import mark_of
        from hive.importers.origins import by_namespace
        from hive.importers.patience import with_patience
        from hive.importers.scope import Scope
        from hive.importers.writing import Importer

        for document in documents:
            if self.source:
                document.named_location = self._location_of(document.path)
            elif self.is_piped and has_only_links:  # each content is a source of its own
                document.path = Path("/dev/stdin", mark_of(document.links))
        locations = map(self._location_of, present)
        scope = Scope(self._location_of(self.path), locations, has_only_links=has_only_links)
        caller = with_patience(client, self.session.say)
        if self.namespace:
            parts = {self.namespace: list(documents)}
        else:
            parts = by_namespace(caller, documents, self.agent)
            if any(document.origins for document in documents):
                self.session.say(f"The export keeps its namespaces: {', '.join(parts)[:500]}")
        return {
            namespace: Importer(
                caller,
                marks,
                part,
                namespace=namespace,
                agent=self.agent,
                again=self.again,
                keep_old=self.keep_old,
                sync=self.sync,
                key=self.key,
                scope=scope,
            )
            for namespace, part in parts.items()
        }


def _previewed(importers: Sequence[Importer], doubt: str) -> Outcome:
    report = _total(importer.preview.counts() for importer in importers)
    examples: dict[str, list[str]] = {}
    for importer in importers:
        report.warnings += importer.warnings
        examples = importer.preview.examples() | examples
    if doubt:
        report.warnings.append(f"{doubt}; this needs a confirmation or `--yes`")
    return Outcome(report, {}, examples)


def _total(reports: Iterable[Report]) -> Report:
    from hive.importers.model import Report

    total = Report()
    left_out: Counter[str] = Counter()
    for report in reports:
        left_out.update(report.left_out)
        for name in (field.name for field in fields(Report) if field.name != "left_out"):
            setattr(total, name, getattr(total, name) + getattr(report, name))
    total.left_out = dict(left_out)
    return total
