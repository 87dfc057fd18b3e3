"""The operations that a node offers to the command line, clients and servers."""
