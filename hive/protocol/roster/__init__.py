"""Which nodes belong to the federation. The roster also works without a governance log.

members         the nodes and revocations that the governance log lists, if there is one
nodes           that list with local records and revocations: who belongs, and who has left
former_nodes    the stored notes that keep removed nodes in the roster's history
"""
