"""Demo step: a residency policy is approved on the governance log, and data leaves a region."""

from __future__ import annotations

from typing import Final

from hive.errors import Refused
from hive.testbed.federation import COMMONS, Federation, enable_governance
from hive.testbed.member import DemoFailed

from .stage import PATIENCE_S, Stage, require

NAMESPACE: Final = f"{COMMONS}/eu"
POLICY: Final = f'namespace = "{NAMESPACE}/*"\nregions = ["eu-*"]\n'
INTRUDER: Final = "corp-rogue"
"""Enrolled in the attack step, and offline since."""
WAIT_S: Final = PATIENCE_S


def play(stage: Stage, federation: Federation) -> None:
    """Restricts a namespace that all six nodes hold to the two in the EU."""
    stage.act(9, "policy", "Three owners approve a policy, and data leaves two regions")
    acme, bell, corp = federation.writers
    id = bell.call("remember", text="A customer in Lyon has moved.", namespace=NAMESPACE)["id"]
    with stage.busy("enabling the governance log"):
        enable_governance(federation)
        federation.wait(lambda each: bool(each.held(id)), federation.members, "to sync", WAIT_S)
    stage.good("two of three root holders enabled the governance log, with three voters")

    action = acme.call("policy_propose", source=POLICY, approve=True)["id"]
    state = bell.call("policy_approve", id=action)["state"]
    require(state == "pending", f"two of three owners made the policy {state}")
    corp.call("policy_approve", id=action, wait_s=0)

    def await_action(key: str, value: object) -> None:
        federation.wait(
            lambda each: each.call("policy_action", id=action)[key] == value,
            [corp],
            f"to report {key} = {value}",
            WAIT_S,
            0.2,
        )

    with stage.busy("nodes confirm the policy"):
        await_action("waiting_for", [INTRUDER])
    stage.good(f"all owners approved and six nodes confirmed, but {INTRUDER} could still write")
    with stage.busy(f"revoking {INTRUDER}"):
        corp.call("revoke", name=INTRUDER)
        await_action("state", "active")
    stage.good(f"corp revoked it, and the policy is active: {NAMESPACE}/* resides only in eu-*")

    with bell.connection() as client:
        try:
            client.remember("Another customer has moved.", namespace=NAMESPACE)
        except Refused as error:
            stage.good(f"{bell.name} can no longer write there: {error}")
        else:
            raise DemoFailed(f"{bell.name} wrote outside the policy's regions")
    with stage.busy("handing over and erasing"):
        federation.wait(
            lambda each: bool(each.held(id)) == each.region.startswith("eu-"),
            federation.members,
            "to hand over and erase",
            WAIT_S,
        )
    stage.good("the four nodes outside the EU handed over and erased it; the two inside keep it")
