from dataclasses import replace

from hive.policy.actions import Action, Party, Proposal
from hive.policy.retirements import pack, unpack, without_votes
from hive.wire.codec import encode


def test_old_retirements_are_packed_without_loss_and_in_order():
    def retirement(number, text='namespace = "{}"\nretired = true\n'):
        name, node = f"acme/chat/{number}", bytes([number % 2]) * 32
        origin = {"node": node, "proposer": Party(node, "acme"), "record": node, "at_ms": number}
        proposal = Proposal(**origin, namespace=name, source=text.format(name))
        return without_votes(Action(proposal.id, proposal, (), number + 1, "active", epoch=number))

    actions = [retirement(number) for number in range(40)]
    actions[3] = retirement(3, 'namespace = "acme/chat/\\u0033"\nretired = true\n')
    actions[7] = replace(actions[7], state="pending")
    actions[9] = retirement(9, '# Ends {0}.\nnamespace = "{0}"\nretired = true\n')
    rest, groups = pack(actions)
    assert rest == (actions[3], actions[7])
    assert unpack(rest, groups) == actions
    packed, whole = ([x.to_plain() for x in some] for some in ((*rest, *groups), actions))
    assert len(encode(packed)) < len(encode(whole)) / 2
