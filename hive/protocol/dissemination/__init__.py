"""Pushes new deltas to interested peers; reconciliation repairs what a push misses.

Start at `disseminator`. It combines HyParView (`views`), which chooses the neighbours, with
Plumtree (`plumtree`), which sends payloads to some of them and only ids to the others.
`ranked_trees` chooses which ones get payloads, and `probes` finds those that relay too slowly.
"""
