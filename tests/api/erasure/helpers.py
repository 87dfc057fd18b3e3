"""Helpers that several test files of this package use."""

from hive.api.erasure.certificates import verify_certificate


async def erase_and_certify(world, node, term, **scope):
    erased = await world.call(node, "subject_erase", term=term, **scope)
    await world.advance(3)
    for name in world.running:
        await world.call(name, "compact")
    issued = await world.call(node, "subject_certificate", case=erased["case"])
    report = verify_certificate(issued["certificate"], None, world.now_ms)
    assert report["is_valid"]
    assert report["is_complete"] == (not report["outstanding"])
    return erased, report["outstanding"]


NAMESPACE = "commons/notes"


async def write(world, node="acme-1", name="Anna"):
    written = await world.call(node, "remember", text=f"Call {name}", namespace=NAMESPACE)
    await world.advance(1)
    return written["id"]


async def erase(world, node="acme-1", name="Anna"):
    case = (await world.call(node, "subject_erase", term=name, allow_broad=True))["case"]
    await world.advance(3)
    for each in world.running:
        await world.call(each, "compact")
    return case


async def certify(world, case, node="acme-1"):
    """The certificate and the verifier's report."""
    issued = (await world.call(node, "subject_certificate", case=case))["certificate"]
    report = verify_certificate(issued, None, world.now_ms)
    assert report["problems"] == []
    return issued, report


async def retire(world, reason="retired"):
    await world.remove("acme-2")
    await world.call("acme-1", "revoke", name="acme-2", reason=reason, wait_s=1)


def named(report):
    assert report["is_complete"], report["outstanding"]
    return [(x["name"], x["reason"], x["confirmed_count"]) for x in report["retired_nodes"]]
