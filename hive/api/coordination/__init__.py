"""Keys and claims that have one winner in the federation."""
