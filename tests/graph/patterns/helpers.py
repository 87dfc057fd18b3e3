"""Asks pattern queries of an index, with requests in the operation's form."""

import json
from dataclasses import replace

from hive.graph.patterns.pages import MatchRequest, match_page
from hive.graph.patterns.plan import Output, Pattern, make_plan
from hive.graph.patterns.syntax import parse_pattern
from hive.graph.query.paging import Pager
from tests.graph.helpers import COMMONS


def plan_of(request, scope=COMMONS):
    """A pattern's options are fields of `Scope`."""

    def pattern(place, given):
        options = {"link": given} if isinstance(given, str) else dict(given)
        text = options.pop("link")
        return Pattern(place, text, parse_pattern(text, place), replace(scope, **options))

    def group(place, entry):
        entries = entry if isinstance(entry, list) else [entry]
        return [pattern(f"{place}[{at}]", given) for at, given in enumerate(entries)]

    def groups(key):
        return [group(f"{key}[{at}]", entry) for at, entry in enumerate(request.get(key, ()))]

    output = Output(request.get("select"), request.get("count_of"), request.get("order", ()))
    match = group("match", request["match"])
    return make_plan(match, groups("optional"), groups("without"), request.get("where", {}), output)


def page_of(index, request, scope=COMMONS, count=10**6, cursor=None, pager=None, proof=False):
    name = json.dumps(request).encode()
    asked = MatchRequest(plan_of(request, scope), name, count, cursor, proof)
    return match_page(index, pager or Pager(), asked)


def rows_of(index, *match, **request):
    return page_of(index, {"match": list(match), **request}).rows
