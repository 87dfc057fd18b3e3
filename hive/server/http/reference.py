"""Serves the OpenAPI document, and renders it as one page without scripts or external files."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from html import escape
from itertools import groupby
from typing import Any, Final

from fastapi import APIRouter, Response
from fastapi.responses import HTMLResponse, RedirectResponse

from hive.api.calls.schema import Schema
from hive.server.http.openapi import ERRORS, document
from hive.server.http.problems import JSON

_POLICY: Final = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"
_HEAD: Final = """<!doctype html><html lang="en"><meta charset="utf-8">
<meta name="viewport" content="width=device-width"><title>hive HTTP API</title>
<style>
:root { color-scheme: light dark }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem }
details { border-top: 1px solid #8884; padding: .5rem 0 } summary { cursor: pointer }
summary b { font-family: monospace; margin-right: 1rem }
pre { background: #8882; padding: 1rem; overflow: auto }
table { border-collapse: collapse; width: 100%; margin: 1rem 0 }
td, th { text-align: left; vertical-align: top; padding: .2rem .6rem }
td:first-child { font-family: monospace } tr:nth-child(odd) { background: #8881 }
</style><h1>hive HTTP API</h1>
<p>Create a token with <code>hive token create --agent NAME</code>, then post a JSON object of
arguments. The schemas are in <a href="openapi.json">openapi.json</a>.</p>
<pre>curl "$URL/v1/recall" -H "Authorization: Bearer $TOKEN" --json '{"text": "pump"}'</pre>"""


def router() -> APIRouter:
    """`/openapi.json` and `/docs`."""
    routes, described = APIRouter(), document()
    encoded, page = json.dumps(described).encode(), "\n".join(_page(described)).encode()

    @routes.get("/openapi.json")
    async def openapi() -> Response:
        return Response(encoded, media_type=JSON)

    @routes.get("/docs")
    async def docs() -> Response:
        return HTMLResponse(page, headers={"Content-Security-Policy": _POLICY})

    @routes.get("/")
    async def index() -> Response:
        return RedirectResponse("docs")

    return routes


def _page(described: dict[str, Any]) -> Iterator[str]:
    yield _HEAD
    routes = sorted(
        (route["tags"][0], f"{method.upper()} {path}", route)
        for path, methods in described["paths"].items()
        for method, route in methods.items()
    )
    for tag, members in groupby(routes, lambda each: each[0]):
        yield f"<h2>{_html(tag.capitalize())}</h2>"
        for _, title, route in members:
            yield f"<details><summary><b>{_html(title)}</b> {_html(route['description'])}</summary>"
            yield from _tables(route)
            yield "</details>"
    yield "<h2>Errors</h2>" + _table(("Status", "Meaning"), ERRORS.items())
    yield _table(("Field", "Type", ""), _fields(described["components"]["schemas"]["Problem"]))


def _tables(route: dict[str, Any]) -> Iterator[str]:
    parameters = [
        (each["name"], each["in"], (each["schema"] | each).get("description", ""))
        for each in route.get("parameters", ())
    ]
    for title, part in (
        ("Argument", route.get("requestBody")),
        ("Result", route["responses"]["200"]),
    ):
        if part and JSON in part["content"]:
            yield _table((title, "Type", ""), _fields(part["content"][JSON]["schema"]))
    if parameters:
        yield _table(("Parameter", "In", ""), parameters)


def _fields(schema: Schema, path: str = "") -> Iterator[tuple[str, str, str]]:
    for name, field in schema.get("properties", {}).items():
        note = ", required" if name in schema["required"] else ""
        note += f", default {json.dumps(field['default'])}" if field.get("default") else ""
        about = (field.get("anyOf", [{}])[0] | field).get("description", "")
        yield path + name, _type(field) + note, about
        yield from _fields(field, f"{path}{name}.")
        yield from _fields(field.get("items", {}), f"{path}{name}[].")


def _type(schema: Schema) -> str:
    if "anyOf" in schema:
        return " or ".join(map(_type, schema["anyOf"]))
    if "enum" in schema:
        return " or ".join(map(json.dumps, schema["enum"]))
    return f"list of {_type(schema['items'])}" if "items" in schema else schema.get("type", "any")


def _table(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    body = "".join("<tr><td>" + "<td>".join(map(_html, row)) for row in rows)
    return f"<table><tr><th>{'<th>'.join(titles)}{body}</table>"


def _html(text: str) -> str:
    return re.sub("`([^`]+)`", r"<code>\1</code>", escape(text))
