"""`hive apply`: brings one organisation to the state that a set-up file describes.

`reading` turns the files into a `Desired`, and `observed` asks the node for an `Observed`.
`planning` compares the two without any I/O. `runner` calls the operations that the plan names, once
the operator has accepted the files' digest, and `record` remembers that in the home.
"""
