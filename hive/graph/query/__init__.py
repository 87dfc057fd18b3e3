"""Graph queries: the scope that one sees, its walk, and its pages of results."""
