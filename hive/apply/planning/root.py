"""The step that changes the root's holders or its threshold."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.apply.desired import Root
from hive.apply.observed import Row, root_of
from hive.apply.planning.context import Context
from hive.apply.steps import Action, Step, holds, ready, waiting, waiting_for
from hive.federation.requests import ROOT

SUBJECT: Final = "root"


def root_step(context: Context, wanted: Root, *, voters_hold: bool) -> Step:
    """Waits for the voters, so that a partner has checked them before it takes a root key."""
    observed = context.observed
    if observed.root == wanted:
        return holds(SUBJECT, str(wanted))
    if step := context.without_members(SUBJECT, wanted.holders):
        return step
    if not voters_hold:
        return waiting(SUBJECT, "after the voters")
    equal = root_requests(context)
    if context.own.name not in wanted.holders:
        return waiting_for(SUBJECT, equal[0]["waiting_for"] if equal else wanted.holders)
    offline = f"hive org holders {' '.join(wanted.holders)} --threshold {wanted.threshold}"
    if step := context.without_vote(SUBJECT, equal, offline):
        return step
    rejections = sum(root_of(each) == wanted for each in context.rejected(ROOT))
    risks = list(_risks(observed.org_list, wanted))
    risks += ["an equal request was rejected"] if rejections else []
    rounds = (each["round"] for each in equal if context.own.name in each["waiting_for"])
    terms = {"holders": list(wanted.holders), "threshold": wanted.threshold}
    return ready(
        SUBJECT,
        f"sign {observed.root} -> {wanted}" + (", round 2" if 2 in rounds else ""),
        Action("org_holders", {**terms, "root": observed.org_list["root"]}),
        risks=risks,
        before=f"{observed.org_list['root']} {rejections}",
        after=str(wanted),
    )


def root_requests(context: Context) -> list[Row]:
    """The pending requests with the file's terms. One that renews the present root is none."""
    wanted = context.desired.root
    is_change = wanted != context.observed.root
    return [each for each in context.pending(ROOT) if is_change and root_of(each) == wanted]


def _risks(org_list: Row, wanted: Root) -> Iterator[str]:
    present = root_of(org_list)
    earlier = [root_of(each) for each in org_list["earlier_roots"]]
    added = [name for name in wanted.holders if name not in present.holders]
    if removed := [name for name in present.holders if name not in wanted.holders]:
        yield f"it removes the holder {', '.join(removed)}"
    if wanted.threshold < present.threshold:
        yield "it lowers the threshold"
    if added and 2 * wanted.threshold <= len(wanted.holders):
        yield f"{wanted.threshold} of {len(wanted.holders)} holders decide, which is no majority"
    if former := [name for name in added if any(name in root.holders for root in earlier)]:
        yield f"{', '.join(former)} was removed from the holders before"
    elif wanted in earlier:
        yield "an earlier root had these terms"
