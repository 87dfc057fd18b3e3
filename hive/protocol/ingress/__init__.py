"""Ingress, the only way a delta enters a node. `checks` lists the steps; `pipeline` runs them."""
