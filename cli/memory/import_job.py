"""What `hive import` and `hive kg import` share: options, connection, dry run and confirmation."""

from __future__ import annotations

import os
import re
import shlex
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, fields
from functools import cached_property
from pathlib import Path
from textwrap import shorten
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import click

from hive.client.previews import is_blocked
from hive.errors import ConfigError, Refused, StateError
from hive.node.layout import CONFIG_FILE
from hive.node.ownership import require_owner

from ..common.command import F
from ..common.flags import refuse_flags, typed_flags
from ..common.output import counted, plain
from ..common.partial_writes import reporting_progress
from ..common.progress import bar
from ..common.session import Session
from .import_sharing import PrivateFiles

if TYPE_CHECKING:
    from hive.client.client import Client
    from hive.importers.destinations import Destinations
    from hive.importers.earlier import Marks
    from hive.importers.model import Document, Header, Reading, Report
    from hive.importers.scope import Scope
    from hive.importers.writing import Importer
    from hive.node.projects.checkouts import Checkouts

SOURCE_LENGTH_MAX: Final = 200
NAMED_COUNT_MAX: Final = 20
SHOWN_LENGTH_MAX: Final = 200
MISSING_COUNT_MAX: Final = 5
HEADER_COUNT_MAX: Final = 5
_MISSING_NAME: Final = re.compile("missing:[0-9a-f]{12}")
"""See `hive.importers.rows.locating.missing`."""
_OPTIONS: Final = (
    click.option("--sync", is_flag=True, help="Also end what the source no longer has."),
    click.option(
        "--source",
        metavar="NAME",
        help="Continue the source of this name, whatever its file is called.  [default: the path]",
    ),
    click.option("--dry-run", is_flag=True, help="Show counts and examples, and write nothing."),
    click.option(
        "-y",
        "--yes",
        is_flag=True,
        help="Sync an empty source, end most of one, or end entries of a moved one.",
    ),
    click.option(
        "--moved/--not-moved",
        default=None,
        help="Whether a folder continues a missing one that it resembles.  [default: ask]",
    ),
    click.option("--again", is_flag=True, help="Also import entries that have erased text."),
    click.option(
        "--accept-new",
        is_flag=True,
        help="After a restore: import new entries that cannot be checked against all erasures.",
    ),
    click.option(
        "--gitignore/--no-gitignore",
        default=None,
        help="Leave out all files that git ignores, or none.  "
        "[default: those below the path, unless they were imported before]",
    ),
    click.option(
        "--skip-invalid/--all-or-nothing",
        help="Leave out invalid rows, or write nothing if there is one.  [default: all-or-nothing]",
    ),
    click.option(
        "--delimiter",
        metavar="CHARACTER",
        help="What separates a table's cells, such as ';' or tab.  [default: what fits the header]",
    ),
    click.option(
        "--quotes/--no-quotes",
        default=None,
        help="Whether double quotes enclose cells.  [default: yes, unless a TSV shows otherwise]",
    ),
    click.option(
        "--columns",
        metavar="NAME,...",
        help="The column names, if a table's header is missing or unclear.",
    ),
    click.option(
        "--date-order",
        type=click.Choice(["dmy", "mdy", "ymd"]),
        help="How to read a date such as 01/02/2026.  [default: as the file's other dates]",
    ),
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


class Listing(NamedTuple):
    """The results of `files_of`, and those of them that git ignores."""

    files: list[Path]
    others: list[Path]
    ignored: set[Path]
    git_error: ConfigError | None = None
    """If it is set, any file may be ignored."""


class Outcome(NamedTuple):
    report: Report
    importers: Mapping[str, Importer]
    """Those that ran, by namespace."""
    examples: dict[str, list[str]] | None = None
    """Set in a dry run."""
    file_name: str = ""
    """Set if the places begin with the name of a source, which stands for this file."""
    blocked: Refused | None = None
    """What a dry run has found that the import would fail with. Raise it after the report."""
    namespaces: Sequence[str] = ()
    """Those that have the import's files."""
    names_namespaces: bool = False
    """Whether the user cannot tell them from the command."""

    def emit(
        self, session: Session, data: Mapping[str, Any], what: str, rest: Mapping[str, int]
    ) -> None:
        """Prints, for example, "Imported 2 memories; 1 removed." Zeros in `rest` are left out."""
        others = ", ".join(f"{count:,} {label}" for label, count in rest.items() if count)
        data = {**data, "namespaces": list(self.namespaces)}
        if self.names_namespaces:
            what += f" into {_listed(self.namespaces)}"
        summary = f"{what}; {others}." if others else f"{what}."
        text = f"Imported {summary}"
        if self.examples is not None:
            data = {**data, "dry_run": True, "examples": self.examples}
            lines = [f"  {kind}: {line}" for kind, some in self.examples.items() for line in some]
            text = "\n".join([f"Would import {summary}", *map(plain, lines)])
        session.emit(data, text)
        if self.examples is not None and not session.is_json:
            session.say("Nothing was changed.")
        report = self.report
        if report.withheld:
            session.say(_withheld_text(report, self.file_name))
        for missing in report.missing_sources[:MISSING_COUNT_MAX]:
            session.say(_missing_text(missing))
        if (surplus := len(report.missing_sources) - MISSING_COUNT_MAX) > 0:
            session.say(f"{surplus:,} more sources are missing; `--json` lists them all.")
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
    gitignore: bool | None = None
    moved: bool | None = None
    accept_new: bool = False
    skip_invalid: bool = False
    delimiter: str | None = None
    quotes: bool | None = None
    columns: str | None = None
    text: str | None = None
    date_order: str | None = None
    places: Sequence[str] = ()
    """They limit `again` to the rows at these lines."""
    _excluded: Sequence[Path] = ()
    """The ignored files that count as deleted."""
    _unread: Sequence[Path] = ()
    """The other ignored files that are left out."""

    def __post_init__(self) -> None:
        if self.places and not self.again:
            raise click.UsageError("give one file or folder; only --again takes FILE:LINE after it")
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

    @cached_property
    def reading(self) -> Reading:
        from hive.importers.model import Reading, is_delimiter

        delimiter = "\t" if self.delimiter in ("tab", "\\t") else self.delimiter
        if delimiter is not None and not is_delimiter(delimiter):
            message = "give `tab`, or one character that is no quote or line break"
            raise click.BadParameter(message, param_hint="'--delimiter'")
        columns = None if self.columns is None else tuple(map(str.strip, self.columns.split(",")))
        if columns and not all(name and name.isprintable() for name in columns):
            raise click.BadParameter("give each column a name", param_hint="'--columns'")
        return Reading(
            delimiter=delimiter,
            quotes=self.quotes,
            columns=columns,
            text=self.text,
            date_order=self.date_order,
            skips_invalid=self.skip_invalid,
        )

    def say_headers(self, documents: Iterable[Document]) -> list[dict[str, Any]]:
        """Names what was taken as each table's header, and returns the same for `--json`."""
        headers = [document.header for document in documents if document.header]
        found = [header for header in headers if header.line]
        if not self.session.is_json:
            for header in found[:HEADER_COUNT_MAX]:
                self.session.say(_header_text(header))
            if (surplus := len(found) - HEADER_COUNT_MAX) > 0:
                self.session.say(f"`--json` lists the headers of {counted(surplus, 'more table')}.")
        return [header._asdict() for header in headers]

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
        return not (self.is_piped or self.again or self.sync or self.key or self.url)

    @cached_property
    def listing(self) -> Listing:
        from hive.importers.files import files_of, raise_unreadable
        from hive.importers.ignored import ignored_files

        errors: list[OSError] = []
        files, others = files_of(self.path, errors.append)
        unreadable = [Path(error.filename) for error in errors]
        listing = Listing(files, others, set())
        if not self.is_piped and (self.gitignore or self._skips_ignored):
            try:
                ignored = ignored_files(
                    self._folder, files + others, unreadable, only_below=not self.gitignore
                )
                listing.ignored.update(ignored)
            except ConfigError as error:
                listing = Listing(files, others, {*files, *others}, error)
        for failure, folder in zip(errors, unreadable, strict=True):
            if folder not in listing.ignored:
                raise_unreadable(failure)
        return listing

    @property
    def _folder(self) -> Path:
        return self.path if self.path.is_dir() else self.path.parent

    @property
    def _skips_ignored(self) -> bool:
        return self.gitignore is not False and self.path.is_dir()

    def files(self, destinations: Destinations | None) -> tuple[list[Path], list[Path]]:
        """As `files_of`. It names the files that git ignores, and leaves them out."""
        files, others, ignored, git_error = self.listing
        readable = {*files, *(file for file in others if file.suffix.lower() == ".graphml")}
        stored = {file for file in ignored if destinations and destinations.find(file)}
        if git_error:
            if self.gitignore or not stored >= readable:
                raise git_error
            self.session.say(str(git_error))
            return files, others
        kept = set()
        if destinations and not self.gitignore:
            # A shared folder must not take along an ignored file that was imported privately.
            stored -= PrivateFiles(destinations, stored).files
            kept = set(filter(destinations.follows_ignored, stored))
        left_out = ignored - kept
        self._excluded = list(left_out if self.gitignore else left_out & stored)
        self._unread = list(left_out.difference(self._excluded))
        self._say_ignored("Left out", left_out & readable, "`--no-gitignore` reads them")
        self._say_ignored("The source has", kept, "`--gitignore --sync` ends their entries")
        return sorted(set(files) - left_out), sorted(set(others) - left_out)

    def _say_ignored(self, start: str, files: Collection[Path], remedy: str) -> None:
        if names := _by_folder(sorted(file.relative_to(self._folder) for file in files)):
            count = counted(len(files), "file")
            self.session.say(f"{start} {count} that git ignores: {names}. {remedy}.")

    def destinations(
        self,
        client: Client,
        marks: Marks,
        graphs: Sequence[Document] | None = None,
        encoding: str | None = None,
    ) -> Destinations:
        """`graphs` is set if the import has only links."""
        from hive.importers.destinations import Destinations
        from hive.importers.patience import with_patience

        files, others, ignored, git_error = self.listing
        paths = [file for file in (*files, *others) if git_error or file not in ignored]
        if graphs is None:
            paths = sorted(set(paths).intersection(files))
        return Destinations(
            with_patience(client, self.session.say),
            marks,
            self._scope((), has_only_links=graphs is not None),
            paths,
            namespace=self.namespace,
            agent=self.agent,
            is_moved=self._is_moved,
            location_of=self.location_of if self.source else lambda file: "",
            encoding=encoding,
            graphs=graphs or (),
        )

    def _is_moved(self) -> bool:
        """Asks once. `--yes` does not answer, because neither answer is the usual one."""
        if self.moved is None:
            doubt = f"{self._folder} resembles a folder that was imported and is now missing"
            if not self.session.can_ask:
                raise StateError(
                    f"{doubt}; nothing was changed",
                    hint="add `--moved` if it is that folder, so that its edits replace the old "
                    "entries; or add `--not-moved` to import it beside them",
                )
            question = f"{doubt}. Is it that folder, so that its edits replace the old entries?"
            self.moved = click.confirm(plain(question), default=None, err=True)
        return self.moved

    @cached_property
    def _checkouts(self) -> Checkouts:
        from hive.node.projects.checkouts import Checkouts

        return Checkouts()

    def _scope(self, present: Iterable[Path], *, has_only_links: bool) -> Scope:
        from hive.importers.model import real_path, typed_path
        from hive.importers.scope import Scope

        return Scope(
            self.location_of(self.path),
            map(self.location_of, (*present, *self._unread)),
            path=str(self.path.resolve()) if self.path.is_dir() else "",
            excluded=[*map(real_path, self._excluded), *map(typed_path, self._excluded)],
            has_only_links=has_only_links,
            machine=f"{os.uname().nodename}:{self.session.home.resolve()}",
            skips_ignored=self._skips_ignored,
            checkouts=self._checkouts,
            is_moved=self.moved,
        )

    def name_of(self, file: Path) -> str:
        """What sources call a file."""
        if file == self.path:
            return self.source or file.name
        relative = file.relative_to(self.path).as_posix()
        return f"{self.source}/{relative}" if self.source else relative

    def location_of(self, file: Path) -> str:
        from hive.importers.model import typed_path
        from hive.store.import_history import named_location

        if self.source:
            return (named_location(self.source) / file.relative_to(self.path)).as_posix()
        return typed_path(file)

    @contextmanager
    def connected(self) -> Iterator[tuple[Client, Marks]]:
        from hive.client.client import connect
        from hive.importers.earlier import Marks, marks_file

        if self.url:
            url = self.url.rstrip("/").removesuffix("/mcp")
            token = os.environ.get("HIVE_TOKEN") or None
            with connect(url, token=token, ca_file=os.environ.get("HIVE_CA_FILE")) as client:
                yield client, Marks(None)
        else:
            require_owner(self.session.home)
            with self.session.client() as client, Marks(marks_file(self.session.home)) as marks:
                yield client, marks

    def run(
        self,
        client: Client,
        marks: Marks,
        destinations: Destinations,
        documents: Sequence[Document],
        present: Sequence[Path],
    ) -> Outcome:
        """`present` has all the source's files, also those that were not read."""
        has_only_links = destinations.scope.has_only_links
        file_name = self.path.name if self.source and self.path.is_file() else ""
        if file_name and documents:
            self.places = [_renamed(place, file_name, documents[0].name) for place in self.places]
        _require_places(documents, self.places)
        scope = self._scope(present, has_only_links=has_only_links)
        parts = self._by_namespace(client, destinations, documents, scope)
        importers = self._plan(client, marks, destinations, parts, scope)
        stored = filter(None, map(destinations.find, set(present) - {x.path for x in documents}))
        namespaces = {destination.namespace for destination, _ in stored}
        namespaces.update(importers[name].namespace for name, part in parts.items() if part)
        outcome = Outcome(
            _total(()),
            importers,
            file_name=file_name,
            namespaces=sorted(namespaces or [destinations.default.namespace]),
            names_namespaces=self._involves_projects(destinations, documents, present),
        )
        is_missing = any(importer.ends_missing_source for importer in importers.values())
        if _MISSING_NAME.fullmatch(self.source or "") and not is_missing:
            raise ConfigError(
                f"{self.source} names no missing source with current entries",
                hint="it has ended or is back; a sync reports the sources that are missing now",
            )
        for importer in importers.values():
            for missing in importer.missing_sources:
                missing["command"] = self._ending_command(missing, has_only_links)
        doubt = "" if self.yes else self._doubt(importers.values())
        self._review_unchecked(importers.values())
        private = PrivateFiles(destinations, present)
        is_outdated = any(importer.preview.counts().outdated for importer in importers.values())
        notices = private.choose(is_sync=self.sync, is_outdated=is_outdated and not self.keep_old)
        self.session.warn({"warnings": notices})
        if self.dry_run:
            if private.files:
                self.session.say(f"This would share {counted(len(private.files), 'private file')}.")
            return _previewed(outcome, doubt)
        if doubt and not self.session.can_ask:
            hint = "check it with `--dry-run`, and pass `--yes` if that is intended"
            raise StateError(f"{doubt}; nothing was changed", hint=hint)
        if doubt:
            self.session.confirm(plain(f"Warning: {doubt}. Continue?"))
        destinations.note_projects(parts)
        reports = []
        with (
            bar("importing", sum(x.write_count for x in importers.values())) as advance,
            reporting_progress(
                lambda: "; ".join(filter(None, (x.progress() for x in importers.values())))
            ),
        ):
            for importer in importers.values():
                reports.append(importer.run(advance))
                if self.may_skip_files and not self.keep_old:
                    importer.note_fingerprints()
        private.share(self.session)
        return outcome._replace(report=_total(reports))

    def _involves_projects(
        self, destinations: Destinations, documents: Sequence[Document], present: Sequence[Path]
    ) -> bool:
        """Whether a file lies in a repository or is stored in a project, and none was named."""
        if self.namespace or any(document.origins for document in documents):
            return False
        stored = filter(None, map(destinations.find, present))
        is_in_project = any(at is not destinations.default for at, _ in stored)
        return is_in_project or any(map(self._checkouts.repository_of, present))

    def _doubt(self, importers: Iterable[Importer]) -> str:
        from hive.importers.preview import Preview

        previews = [importer.preview for importer in importers]
        doubts = [preview.doubt_about_move() for preview in previews]
        doubts += [Preview.doubt_about_sync(previews)] if self.sync else []
        return "; ".join(filter(None, doubts))

    def _review_unchecked(self, importers: Iterable[Importer]) -> None:
        """Shows the entries that may have been erased, and asks. `--yes` does not answer that."""
        texts = [] if self.accept_new else [x for y in importers for x in y.unchecked_texts()]
        if not texts:
            return
        shown = texts if self.dry_run else texts[:NAMED_COUNT_MAX]
        self.session.say(
            "Memories were erased after the backup that this node came from, and it cannot tell "
            f"which texts they had. New in this import ({len(texts):,}):"
        )
        for text in shown:
            self.session.say(plain(f"  {shorten(text, SHOWN_LENGTH_MAX, placeholder='...')}"))
        if len(shown) < len(texts):
            self.session.say("`--dry-run` lists them all.")
        if self.dry_run:
            return
        if not self.session.can_ask:
            raise StateError(
                "the import could bring back erased text; nothing was changed",
                hint="remove what was erased from the source, then repeat it with `--accept-new`",
            )
        self.session.confirm("Is none of them a text that was erased?")

    def _ending_command(self, missing: Mapping[str, Any], has_only_links: bool) -> str:
        """A sync of nothing, under the name of a missing source."""
        words = ["hive", "kg", "import"] if has_only_links else ["hive", "import"]
        words += [os.devnull, "--source", missing["source"], "--sync", "--yes"]
        words += ["-n", missing["namespace"]]
        home = str(self.session.home) if typed_flags("--home") else None
        for flag, value in (("-a", self.agent), ("--url", self.url), ("--home", home)):
            words += [flag, value] if value else []
        return shlex.join(words)

    def _by_namespace(
        self,
        client: Client,
        destinations: Destinations,
        documents: Sequence[Document],
        scope: Scope,
    ) -> dict[str, list[Document]]:
        from hive.importers.origins import by_namespace
        from hive.importers.patience import with_patience
        from hive.store.import_digests import mark_of

        for document in documents:
            if self.source:
                document.named_location = self.location_of(document.path)
            elif self.is_piped and scope.has_only_links:  # each content is a source of its own
                document.path = Path("/dev/stdin", mark_of(document.links))
        if self.namespace:
            return {self.namespace: list(documents)}
        parts = destinations.route([x for x in documents if not x.origins], scope, self.key)
        if exports := [document for document in documents if document.origins]:
            exported = by_namespace(with_patience(client, self.session.say), exports, self.agent)
            self.session.say(f"The export keeps its namespaces: {', '.join(exported)[:500]}")
            for namespace, part in exported.items():
                parts.setdefault(namespace, []).extend(part)
        elif self.sync or not parts:  # a sync also reports the sources that are missing there
            parts.setdefault(destinations.default.namespace, [])
        return parts

    def _plan(
        self,
        client: Client,
        marks: Marks,
        destinations: Destinations,
        parts: Mapping[str, Sequence[Document]],
        scope: Scope,
    ) -> dict[str, Importer]:
        from hive.importers.patience import with_patience
        from hive.importers.writing import Importer

        caller = with_patience(client, self.session.say)
        moves = {name: destination.moves for name, destination in destinations.all.items()}
        if count := sum(map(len, moves.values())):
            self.session.say(f"This continues {counted(count, 'file')} of a folder that is gone.")
        if self.namespace:  # it may be an alias
            moves[self.namespace] = destinations.default.moves
        return {
            namespace: Importer(
                caller,
                marks,
                part,
                namespace=namespace,
                agent=self.agent,
                again=self.again and not self.places,
                admitted=self.places,
                keep_old=self.keep_old,
                sync=self.sync,
                key=self.key,
                is_by_default=not self.namespace,
                scope=scope.with_moves(moves.get(namespace, {})),
            )
            for namespace, part in parts.items()
        }


def with_updates(what: str, count: int) -> str:
    """Adds how many of the imported entries are new versions of earlier ones."""
    return f"{what} ({count:,} updated)" if count else what


def _header_text(header: Header) -> str:
    names = _listed([" ".join(name.split())[:40] for name in header.columns])
    text = f" The column `{header.text_column}` is the text." if header.text_column else ""
    return f"Took {header.file}:{header.line} as the header: {names}.{text}"


def _renamed(place: str, old: str, new: str) -> str:
    name, _, line = place.rpartition(":")
    return f"{new}:{line}" if name == old else place


def _withheld_text(report: Report, file_name: str) -> str:
    by_reason: dict[str, dict[str, None]] = defaultdict(dict)
    for place, reason in zip(report.withheld, report.withheld_reasons, strict=True):
        name, colon, line = place.rpartition(":")
        by_reason[reason][f"{file_name or name}:{line}" if colon else place] = None
    count = len(report.withheld)
    lines = [f"{count:,} {'entry stays' if count == 1 else 'entries stay'} out:"]
    lines += [f"  {_listed(list(places))}: {reason}" for reason, places in by_reason.items()]
    if any(len(places) > NAMED_COUNT_MAX for places in by_reason.values()):
        lines.append("`--json` lists them all.")
    lines.append("To admit one, add `--again FILE:LINE` to the end of the command.")
    return "\n".join(lines)


def _missing_text(missing: Mapping[str, Any]) -> str:
    example = f", such as {missing['example']}" if missing["example"] else ""
    return (
        f"An earlier source is missing from {missing['folder']}, and {missing['count']:,} of its "
        f"entries are still current{example}. "
        f"If it was moved or deleted, end them with `{missing['command']}`"
    )


def _listed(names: Sequence[str]) -> str:
    surplus = len(names) - NAMED_COUNT_MAX
    return ", ".join(names[:NAMED_COUNT_MAX]) + f" and {surplus:,} more" * (surplus > 0)


def _by_folder(files: Sequence[Path]) -> str:
    """Counts the files of a crowded folder, so that `node_modules` hides no other name."""
    counts = Counter(file.parts[0] for file in files)
    names = (
        f"{file.parts[0]}/ ({count:,})" if (count := counts[file.parts[0]]) > 5 else str(file)
        for file in files
    )
    return _listed(list(dict.fromkeys(names)))


def _require_places(documents: Sequence[Document], places: Sequence[str]) -> None:
    unknown = set(places)
    for document in documents if places else ():
        unknown.difference_update(document.item_places(), document.link_places)
        unknown.difference_update(document.statement_places.values())
    if unknown:
        raise ConfigError(
            f"no row starts at {_listed(sorted(unknown))}; nothing was imported",
            hint="give FILE:LINE as the import without `--again` names it",
        )


def _previewed(outcome: Outcome, doubt: str) -> Outcome:
    importers = outcome.importers.values()
    report = _total(importer.preview.counts() for importer in importers)
    examples: dict[str, list[str]] = {}
    blocked = None
    for importer in importers:
        try:
            importer.check_dry_run()
        except Refused as error:
            if not is_blocked(error):
                raise
            blocked = blocked or error
        report.warnings += importer.warnings
        report.missing_sources += importer.missing_sources
        examples = importer.preview.examples() | examples
    if doubt:
        report.warnings.append(f"{doubt}; this needs a confirmation or `--yes`")
    return outcome._replace(report=report, importers={}, examples=examples, blocked=blocked)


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
