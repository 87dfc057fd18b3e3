"""Policy as code: files, Cedar rules, inheritance, epochs and approvals. Sans-I/O.

`document` reads a file into a `model.Policy`, `table` says which policies bind a namespace in an
epoch, and `decisions` answers yes or no. `hive.protocol.policy` runs them on the governance log.
"""
