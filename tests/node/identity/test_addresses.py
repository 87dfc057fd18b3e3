from contextvars import copy_context
from types import SimpleNamespace

import pytest

from hive.node.home import first_settings
from hive.node.identity.addresses import AdvertisedAddresses
from hive.node.network.sockets import SOCKETS
from hive.protocol.peer_records import Address

INTERFACES = [
    ("lo", "127.0.0.1"),
    ("tailscale0", "100.64.0.11"),
    ("tailscale0", "fd7a::11"),
    ("wlan0", "192.168.1.20"),
    ("wlan0", "fe80::1%wlan0"),
    ("eth0", "169.254.3.4"),
    ("docker0", "172.17.0.1"),
]


@pytest.mark.parametrize(
    ("listen", "advertise", "others"),
    [
        ("0.0.0.0:7440", "", ["100.64.0.11:7440"]),
        ("[::]:7440", "", ["[fd7a::11]:7440"]),
        ("0.0.0.0:7440", "192.168.1.20", []),
        ("192.168.1.20:7440", "", []),
    ],
)
def test_an_invite_lists_other_interfaces_unless_an_address_was_chosen(listen, advertise, others):
    settings = first_settings("laptop", "me", listen, advertise, ())
    addresses = AdvertisedAddresses(settings, SimpleNamespace(boot=1), None, list, None)
    addresses.serve([(settings.listen, 7440)], [7440])
    addresses.announced = (Address("192.168.1.20", 7440, 7440),)
    context = copy_context()
    context.run(SOCKETS.set, SOCKETS.get()._replace(interfaces=lambda: INTERFACES))
    assert context.run(lambda: addresses.invite_addresses) == ("192.168.1.20:7440", *others)
