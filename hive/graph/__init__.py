"""The temporal knowledge graph: a rebuildable SQLite projection of the log.

`storage` indexes the statements that deltas make. `query` applies a caller's namespaces and the two
time axes to them, resolves aliases and walks the result, and `summaries` counts it. `patterns`
joins links by variables, and `recall` finds the links that answer a question. `evidence` and
`life_cycle` read what the index knows of memories.

Links and aliases are not resolved when they are indexed, so answers do not depend on the order of
arrival.
"""
