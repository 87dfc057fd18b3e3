"""The data model: namespaces, deltas, author logs, receipts and bundles. Sans-I/O.

Start at `delta`, a signed header with an erasable body (`bodies`). `authoring` signs deltas, `log`
chains them, and `run` groups consecutive ones. `evidence` and `bundle` verify them offline.
"""
