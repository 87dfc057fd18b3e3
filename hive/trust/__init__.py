"""Keys, signed records and the trust chain that decides who may write what. Sans-I/O.

`records` defines the records from the root down to an agent's session, and `issuing` builds them.
`chain` verifies one by running `checks` in order, and `state` holds those that passed. This is the
only package that imports pynacl and `cryptography`; callers supply entropy and time.
"""
