"""What the API and the node's services may know about the peer, with one facade for each topic.

The facades answer queries and return snapshots. A change is a command, which `driver.ask` queues
for the peer. The exceptions only schedule background work that the peer does on its next tick.
"""
