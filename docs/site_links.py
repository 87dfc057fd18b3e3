"""An MkDocs hook. The site has no source files, so a link to one becomes its path."""

from __future__ import annotations

import re

_SOURCE_LINK = re.compile(r"\[([^\]]+)\]\(\.\./\.\./([^)#]+)[^)]*\)")


def on_page_markdown(markdown: str, **context: object) -> str:
    def as_path(link: re.Match[str]) -> str:
        text, path = link.groups()
        return f"`{path}`" if text.strip("`") in path else f"{text} (`{path}`)"

    return _SOURCE_LINK.sub(as_path, markdown)
