"""Which nodes belong to the federation. The roster also works without a governance log.

members         the log's list of admitted nodes
roster          that list with local records and revocations: who belongs, and who has left
"""
