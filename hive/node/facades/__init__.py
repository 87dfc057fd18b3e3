"""What `hive.api` may know about the peer: queries and snapshots, one facade for each topic.

The facades only read. A change is a command, which `node.driver.ask` queues for the peer.
"""
