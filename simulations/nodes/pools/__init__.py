"""Three nodes of one pool, with concurrent clients and faults."""
