"""Keep an organisation's keys in a PKCS#11 token, and require that of a namespace's writers.

Needs the [pkcs11] extra and SoftHSM. With a real HSM, only the URI and the PIN differ.
"""

import os
import subprocess
import tempfile
from pathlib import Path

from hive import Refused, connect, initialise
from hive.custody.device import unlock

TOKEN, PIN = "pkcs11:token=acme?module-name=softhsm2", "example-pin"

with tempfile.TemporaryDirectory() as temporary:
    folder = Path(temporary)
    (folder / "tokens").mkdir()
    (folder / "softhsm.conf").write_text(f"directories.tokendir = {folder}/tokens\n")
    os.putenv("SOFTHSM2_CONF", str(folder / "softhsm.conf"))  # SoftHSM runs in child processes
    create = f"softhsm2-util --init-token --free --label acme --pin {PIN} --so-pin {PIN}"
    subprocess.run(create.split(), check=True, capture_output=True)

    unlock(TOKEN, PIN)
    initialise(folder / "home", org_name="acme", custody=TOKEN)
    with connect(folder / "home") as memory:
        memory.call(
            "policy_propose", source='namespace = "acme/ledger"\ncustody = ["pkcs11"]', approve=True
        )
        memory.call("agent_issue", name="clerk")  # its key is a file
        try:
            memory.remember("Invoice 17 is paid", namespace="acme/ledger", agent="clerk")
        except Refused as refusal:
            print(refusal)
        else:
            raise AssertionError("the policy should refuse a key file")

        memory.call("rotate", name="clerk", custody=TOKEN)
        print(memory.remember("Invoice 17 is paid", namespace="acme/ledger", agent="clerk"))
        for key in memory.call("keys")["keys"]:
            if key["role"] == "current":
                print(f"{key['name']:15}{key['custody_class']}")
