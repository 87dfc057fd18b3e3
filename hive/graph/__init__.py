"""The temporal knowledge graph: a rebuildable SQLite projection of the log.

`index` stores the statements that deltas make. `view` applies a caller's namespaces and the two
time axes to them, `entities` resolves aliases, and `queries` traverses the result. Nothing is
resolved when a delta is indexed, so answers do not depend on the order of arrival.
"""
