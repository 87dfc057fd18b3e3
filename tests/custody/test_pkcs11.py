import signal
import subprocess

import pkcs11
import pytest

from hive.custody import device
from hive.custody.pkcs11 import find_module
from hive.errors import CustodyUnavailable
from simulations.benchmarks.fixtures.softhsm import PIN
from tests.custody.custody_rings import make_file_ring
from tests.custody.helpers import signer_at, slow, works
from tests.support.node.node_world import eventually


@slow
def test_a_token_does_not_give_up_its_keys(softhsm):
    signer_at(softhsm)
    module = str(find_module("softhsm2"))
    try:
        with pkcs11.lib(module).get_token(token_label="hive").open(user_pin=PIN) as session:
            key = session.get_key(pkcs11.ObjectClass.PRIVATE_KEY)
            assert key[pkcs11.Attribute.NEVER_EXTRACTABLE]
            assert key[pkcs11.Attribute.LOCAL]
            with pytest.raises(pkcs11.AttributeSensitive):
                key[pkcs11.Attribute.VALUE]
    finally:
        pkcs11.unload(module)


@slow
def test_a_module_that_crashes_or_hangs_is_replaced(softhsm):
    signer = signer_at(softhsm + "&timeout=5")
    token = device.device_at(signer.location)
    token._connection._process.kill()
    signer.check()
    hanging = token._connection._process
    hanging.send_signal(signal.SIGSTOP)
    with pytest.raises(CustodyUnavailable, match="no response within 5 s"):
        signer.check()
    assert hanging.poll() is not None
    eventually(lambda: works(signer), "recovery")


@slow
def test_labels_fit_a_yubihsm_and_longer_ones_are_still_found(softhsm, tmp_path):
    ring, name = make_file_ring(tmp_path / "ring"), "agent-" + "n" * 57
    ring.generate(name, softhsm)
    assert [len(each["label"]) for each in ring.describe()] == [40, 40]
    released = [device.generate(softhsm, f"hive-{name}-{digit * 16}") for digit in "01"]
    ring.create("old", *released)
    assert all(works(ring.signer(each)) for each in (name, "old"))


@slow
def test_a_piv_card_is_refused_before_its_pin_is_tried(softhsm, logins):
    command = f"softhsm2-util --init-token --free --pin {PIN} --so-pin {PIN} --label".split()
    subprocess.run([*command, "YubiKey PIV #1"], check=True, capture_output=True)
    with pytest.raises(CustodyUnavailable, match="PIV cards are not supported"):
        signer_at(softhsm.replace("token=hive", "token=YubiKey%20PIV%20%231"))
    assert not logins
