"""Policy: the rules behind ingress steps 7 (epochs), 12 (policy) and 13 (durability). Sans-I/O."""
