"""Storage of private keys, and signing with them.

`signer` defines the interfaces. `file` keeps keys in encrypted files, `agent` uses ssh-agent,
`device` uses PKCS#11 tokens and Vault, and `memory` serves simulations and tests.
"""
