"""Durability beyond the writer's disk (P8).

A write with a class above `local` takes three commands. `CheckWrite` refuses what the known holders
cannot meet, `Author` stores it locally, and `AwaitDurable` collects signed storage receipts. Only
the answer to the last one is an acknowledgement. Writes of class `local` need only `Author`.

Nothing here is persistent: holders sign for what is on their disks, so a wait can be repeated at
any time and on any holder. A timeout undoes nothing, because gossip may have spread the write.
"""
