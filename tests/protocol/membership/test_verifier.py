from __future__ import annotations

from dataclasses import replace

from hive.protocol.machine import Received, Verified, Verify
from hive.protocol.membership.events import Effect, Retired
from hive.protocol.membership.messages import BATCH_MAX, Gossip, Standing
from hive.protocol.membership.swim import Swim
from tests.protocol.membership.helpers import Lone
from tests.protocol.membership.membership_network import Identity, now_at


def tell(swim: Swim, sender: Identity, *statements: object, at: int = 0) -> tuple[Effect, ...]:
    body = Gossip(tuple(statements)).to_body()  # type: ignore[arg-type]
    return swim.handle(Received(sender.peer, body), now_at(at))


def test_batched_statements_apply_separately_and_share_one_verification() -> None:
    lone = Lone(tuple(f"p{number}" for number in range(9)))
    accuser, *victims = lone.others
    batch = accuser.say(*((victim.peer, Standing.SUSPECT, 1) for victim in victims[:BATCH_MAX]))
    effects = tell(lone.swim, accuser, batch[3])
    (verify,) = [effect for effect in effects if isinstance(effect, Verify)]
    lone.swim.handle(Verified(verify.token, (True,)), now_at(0))
    assert lone.standing(victims[3]) == Standing.SUSPECT
    effects = tell(lone.swim, accuser, batch[5])
    assert not any(isinstance(effect, Verify) for effect in effects), "the root is known"
    assert lone.standing(victims[5]) == Standing.SUSPECT
    assert lone.standing(victims[4]) == Standing.ALIVE


def test_a_statement_whose_signature_check_has_no_result_is_ignored_and_can_be_resent() -> None:
    lone = Lone(("p0", "p1", "p2"))
    accuser, victim, _ = lone.others
    said = accuser.says(victim.peer, Standing.SUSPECT, 1)
    for verdicts, then in (((), Standing.ALIVE), ((True,), Standing.SUSPECT)):
        (verify,) = [each for each in tell(lone.swim, accuser, said) if isinstance(each, Verify)]
        lone.swim.handle(Verified(verify.token, verdicts), now_at(0))
        assert lone.standing(victim) == then
    assert lone.swim.tally.bad_signatures == 0


def test_an_accusation_is_dropped_if_its_author_is_removed_during_verification() -> None:
    lone = Lone(tuple(f"p{number}" for number in range(6)))
    accuser, victim, *_ = lone.others
    said = accuser.says(victim.peer, Standing.SUSPECT, 1)
    (verify,) = [each for each in tell(lone.swim, accuser, said) if isinstance(each, Verify)]
    lone.feed(Retired(accuser.peer))
    lone.feed(Verified(verify.token, (True,)))
    assert lone.standing(victim) == Standing.ALIVE


def test_an_invalid_merkle_path_counts_as_a_bad_signature() -> None:
    lone = Lone(("p0", "p1", "p2"))
    accuser, one, other = lone.others
    first, _ = accuser.say((one.peer, Standing.SUSPECT, 1), (other.peer, Standing.SUSPECT, 1))
    alone = accuser.says(one.peer, Standing.SUSPECT, 1)
    twisted = type(first)(*alone.to_plain()[:5], 0, 2, ())
    tell(lone.swim, accuser, twisted)
    assert lone.swim.tally.bad_signatures == 1
    assert lone.standing(one) == Standing.ALIVE


def test_statements_with_invalid_paths_do_not_leak_verifier_state() -> None:
    lone = Lone(("p0", "p1"))
    liar, _ = lone.others
    for life in range(2, 50):
        good = liar.says(liar.peer, Standing.ALIVE, life)
        lone.tell(liar, good, replace(good, incarnation=1_000 + life, count=2))
    assert lone.swim.tally.bad_signatures == 48
    assert not lone.swim._statements._verifier._waiting
