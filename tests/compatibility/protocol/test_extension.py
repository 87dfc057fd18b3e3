"""A peer extension that was written against release dcc2cc0 still runs."""

from dataclasses import dataclass

from hive.protocol.extension import Extension

from hive.protocol.commands import Done, ExtensionCommand
from hive.protocol.events import Reply, Store
from hive.protocol.machine import Sign, Token
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


@dataclass(frozen=True)
class SignAndStore(ExtensionCommand):
    digest: bytes


class Notary(Extension):
    name = "notary"
    commands = (SignAndStore,)

    def asked(self, request, command, now):
        self.request = request
        return [self.core.sign(part="notary", sign=Sign(Token(7), "notary", command.digest))]

    def signed(self, token, signature, now):
        self.result = token, len(signature)
        return [Store(self.core.tokens.fresh(), ())]

    def store_failed(self, token, now):
        return [*super().store_failed(token, now), Reply(self.request, Done())]


def test_an_extension_gets_its_command_its_signature_and_a_failed_store():
    world = World(found("acme"))
    node = world.add("acme", "one")
    world.run(1)
    node.peer.register(notary := Notary(node.peer.core))
    node.store_fails = True
    request = world.ask(node, SignAndStore(bytes(32)))
    world.run(0.1)
    assert (notary.result, node.answers[request]) == ((7, 64), Done())
    assert node.peer.extensions["notary"] is notary
    assert node.peer.extensions["governance"] is node.peer.governance
    assert node.peer.core.law.regions("acme") == ()
