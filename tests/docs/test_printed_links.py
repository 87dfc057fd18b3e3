"""Each link to the manual that hive prints or installs leads to its subject."""

from __future__ import annotations

import re

import pytest

from tests.docs.docs_pages import ROOT

SUBJECTS = {
    "docs/agents/own-key.md": "key=",
    "docs/compliance/policies.md": "toml",
    "docs/operate/deployment.md": "systemd",
    "docs/operate/deployment.md#ansible": "playbook",
    "docs/operate/postgres.md": "postgres_url",
    "docs/operate/production.md": "hive token create",
    "docs/operate/production.md#replace-a-stolen-standby": "rotate issuer",
    "docs/reference/api.md": "remember",
    "docs/reference/apply.md": "TOML",
    "docs/reference/cli.md": "Exit codes",
    "docs/reference/configuration.md": "`listen`",
    "docs/reference/deployment.md": "Containerfile",
    "docs/reference/memories.md": "Life cycle",
    "docs/reference/policies.md#limits": "512 KiB",
    "docs/reference/verification.md": "bundle",
    "docs/reference/verification.md#test-files": "expected",
    "docs/start/two-organisations.md": "hive join",
}
"""For each link, a pattern for what its reader was sent to find."""


def section(link):
    """The whole page, or the section with the anchor, including its subsections."""
    path, _, anchor = link.partition("#")
    text = (ROOT / path).read_text(encoding="utf-8")
    if not anchor:
        return text
    words = anchor.replace("-", "[ -]")
    start = re.search(rf'(?im)^(#+) {words}$|<a id="{anchor}">', text)
    assert start, f"{link} leads nowhere"
    level = len(start[1] or "######")
    return re.split(rf"(?m)^#{{2,{level}}} ", text[start.end() :])[0]


@pytest.mark.parametrize("link", SUBJECTS)
def test_a_printed_link_leads_to_its_subject(link):
    assert re.search(SUBJECTS[link], section(link))


def test_every_link_of_this_release_is_listed():
    suffixes = {".py", ".js", ".html", ".md", ".yml", ".yaml", ".cfg", ".service", ".jsonl", ""}
    files = (path for name in ("hive", "cli", "examples") for path in (ROOT / name).rglob("*"))
    shipped = "".join(
        path.read_text(encoding="utf-8")
        for path in files
        if path.suffix in suffixes and path.is_file()
    )
    assert set(re.findall(r"docs/[\w/-]+\.md(?:#[\w-]+)?", shipped)) - set(SUBJECTS) == set()
