"""Builds the parts of a node. `Node.__init__` calls these steps in dependency order."""
