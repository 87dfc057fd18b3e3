"""Demo step: an organisation's private data stays its own, and only it can forget its memories."""

from __future__ import annotations

from typing import Final

from hive.errors import NotPermitted
from hive.testbed.federation import COMMONS, Federation
from hive.testbed.member import DemoFailed, Member

from .stage import PATIENCE_S, Stage, require

SECRET: Final = "The board will bid 41 million for the ferry line."
NOTICE: Final = "The board meets on Thursday."
SPREAD_S: Final = PATIENCE_S


def play(stage: Stage, federation: Federation) -> None:
    """Writes one private and one shared memory, then searches every node's files."""
    stage.act(7, "boundaries", "An organisation's data stays its own")
    author = federation["acme-1"]
    secret = author.call("remember", text=SECRET, namespace="acme/board")["id"]
    notice = author.call("remember", text=NOTICE, namespace=f"{COMMONS}/news")["id"]

    def has_all(member: Member) -> bool:
        return all(map(member.held, (notice, secret) if member.org == "acme" else (notice,)))

    with stage.busy("both memories spread"):
        federation.wait(has_all, federation.members, "to receive the memories", SPREAD_S, 0.01)
    for member in federation:
        stored = b"".join(path.read_bytes() for path in member.home.rglob("data.mdb"))
        is_stored = SECRET.encode() in stored or bytes.fromhex(secret) in stored
        require(is_stored == (member.org == "acme"), f"acme/board is misplaced at {member.name}")
    stage.good("acme/board is in both of acme's store files; the other four have no text and no id")
    with federation["bell-1"].connection() as client:
        try:
            client.call("forget", ids=[notice])
        except NotPermitted as error:
            stage.good(f"bell reads acme's memory in {COMMONS}/, but {error}")
        else:
            raise DemoFailed("bell forgot a memory of acme")
