"""Renders the report as self-contained HTML and as Markdown."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import Final

from ...engine.runs.rows import Result, origins, seeds

STYLE: Final = """
body{font:15px/1.45 sans-serif;max-width:70em;margin:1.5em auto;padding:0 1em;color:#222;
background:#fff;overflow-wrap:break-word}
h2{margin-top:1.6em;border-bottom:1px solid #ddd}
p,li{max-width:52em}
a{color:#0072b2}
.failures{color:#a33c00;font-weight:bold}
.table{overflow-x:auto;margin:.8em 0}
table{border-collapse:collapse;font-size:.87em}
td,th{border:1px solid #ccc;padding:.25em .5em;text-align:left;vertical-align:top}
th{background:#f4f4f4}
td.text{min-width:11em}
td small{display:block;color:#666;white-space:nowrap}
.plots{display:flex;flex-wrap:wrap;gap:1em;align-items:flex-start}
svg{max-width:100%;height:auto}
details{color:#555;font-size:.85em}
"""
LONG_CELL: Final = 24
"""Cells with more characters than this get a minimum width."""

_CODE_OR_MARKUP: Final = re.compile(r"(?P<code>`[^`]+`(?!`))|[<`\\]|\](?=\()")
"""A code span, or else a character with which a user's text could become HTML or a link."""
_INTERVAL: Final = re.compile(r"(\S+) (\[\S+, \S+\])")


@dataclass(frozen=True, slots=True)
class Table:
    """Rows of text under a heading row."""

    head: Sequence[str]
    rows: Sequence[Sequence[str]]


class Link(str):
    """A table cell that links to the section with this title."""

    __slots__ = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """One section of the report."""

    title: str
    about: str
    command: str = ""
    """The command that produces its rows; empty if it is not made from rows."""
    used: Sequence[Result] = ()
    plots: Sequence[str] = ()
    tables: Sequence[Table] = ()
    notes: Sequence[str] = ()
    headline: str = ""
    """Its line in the summary."""
    failures: Sequence[str] = ()
    """Problems that the summary lists first."""
    key: str = ""
    """Its name in JSON output, if that is not the title."""

    @property
    def is_empty(self) -> bool:
        """Whether it needs rows and has none."""
        return bool(self.command) and not self.used

    @property
    def link(self) -> Link:
        """A table cell that links to it."""
        return Link(self.title)

    def source(self) -> list[str]:
        """A line for the runs and seeds, then one for each machine and commit."""
        return [f"{counted(len(self.used), 'run')}, {seed_list(self.used)}", *origins(self.used)]

    def absence(self) -> str:
        """The text that replaces an empty section's contents."""
        return f"No rows. Generate them with `{self.command}`"


def counted(count: int, noun: str, plural: str = "") -> str:
    """A count with its noun, such as "1 run" or "1,200 runs"."""
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"


def seed_list(rows: Sequence[Result]) -> str:
    """Such as "seed 0" or "seeds 0–4"."""
    listed = seeds(rows)
    return f"seed {listed}" if listed.isdecimal() else f"seeds {listed}"


def _anchor(title: str) -> str:
    return title.lower().replace(" ", "-")


def html_page(title: str, about: Sequence[str], sections: Sequence[Section]) -> str:
    """The whole report, with its plots inline."""
    parts = [f"<h1>{escape(title)}</h1>", *(f"<p>{escape(line)}</p>" for line in about)]
    for section in sections:
        parts += _html_section(section)
    return (
        '<!DOCTYPE html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width,initial-scale=1">'
        f"<title>{escape(title)}</title><style>{STYLE}</style></head>\n<body>\n"
        + "\n".join(parts)
        + "\n</body></html>\n"
    )


def _html_section(section: Section) -> list[str]:
    parts = [
        f'<h2 id="{escape(_anchor(section.title))}">{escape(section.title)}</h2>',
        f"<p>{_html_code(section.about)}</p>",
    ]
    if section.is_empty:
        return [*parts, f"<p>{_html_code(section.absence())}</p>"]
    if section.failures:
        items = "".join(f"<li>{escape(failure)}</li>" for failure in section.failures)
        parts.append(f'<ul class="failures">{items}</ul>')
    if section.plots:
        parts += ['<div class="plots">', *section.plots, "</div>"]
    for table in section.tables:
        head = "".join(f"<th>{escape(cell)}</th>" for cell in table.head)
        body = "\n".join(f"<tr>{''.join(map(_html_cell, row))}</tr>" for row in table.rows)
        parts.append(f'<div class="table"><table><tr>{head}</tr>\n{body}</table></div>')
    parts += [f"<p>{_html_code(note)}</p>" for note in section.notes]
    if section.used:
        runs, *machines = map(escape, section.source())
        lines = [*machines, f"Add rows with <code>{escape(section.command)}</code>"]
        items = "".join(f"<li>{line}</li>" for line in lines)
        parts.append(f"<details><summary>Source: {runs}</summary><ul>{items}</ul></details>")
    return parts


def _html_cell(cell: str) -> str:
    if isinstance(cell, Link):
        return f'<td><a href="#{escape(_anchor(cell))}">{escape(cell)}</a></td>'
    if figure := _INTERVAL.fullmatch(cell):
        return f"<td>{escape(figure[1])} <small>{escape(figure[2])}</small></td>"
    tag = '<td class="text">' if len(cell) > LONG_CELL else "<td>"
    return f"{tag}{_html_code(cell)}</td>"


def _html_code(text: str) -> str:
    """Escapes text, and renders what is between backquotes as code."""
    pieces = escape(text).split("`")
    if len(pieces) % 2 == 0:
        return escape(text)
    return "".join(
        f"<code>{piece}</code>" if number % 2 else piece for number, piece in enumerate(pieces)
    )


def markdown_page(title: str, about: Sequence[str], sections: Sequence[Section]) -> str:
    """The same report without the plots."""
    parts = [f"# {title}", *about]
    for section in sections:
        parts += [f"## {section.title}", section.about]
        if section.is_empty:
            parts.append(section.absence())
            continue
        if section.failures:
            parts.append("\n".join(f"- **{failure}**" for failure in section.failures))
        parts += [_markdown_table(table) for table in section.tables]
        parts += section.notes
        if section.used:
            runs, *machines = section.source()
            lines = [*machines, f"Add rows with `{section.command}`"]
            parts += [f"Source: {runs}", "\n".join(f"- {line}" for line in lines)]
    return "\n\n".join(parts) + "\n"


def _markdown_table(table: Table) -> str:
    lines = [table.head, ["---"] * len(table.head), *table.rows]
    return "\n".join("| " + " | ".join(_cell(cell) for cell in line) + " |" for line in lines)


def _cell(text: str) -> str:
    if isinstance(text, Link):
        return f"[{text}](#{_anchor(text)})"
    text = _CODE_OR_MARKUP.sub(lambda found: found["code"] or f"\\{found[0]}", text)
    return text.replace("|", "\\|").replace("\n", " ")
