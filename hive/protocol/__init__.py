"""Floor 5: the sans-I/O machines. Imports errors, wire, trust, memory and law.

`peer`             one participant: composes what is below, one door
`peer_config`      every bound of a peer, and what it reads and asks
`neighbours`       the seam between introductions, membership and discovery
`replication`      the seam between dissemination and reconciliation
`directory`        one DHT, global or of an admissible set, with what is told and sought in it
`membership/`      SWIM: who is alive
`discovery/`       Kademlia: who is where
`dissemination/`   trees: new deltas to all interested members
`reconciliation/`  heads and buckets: what was missed
`known`            one contact, where it was reached and how long its greetings wait
`introductions`    from an address to an attested contact, and to a stream
`greetings`        whom to greet to find others: seeds, and former contacts
`providers`        who serves a namespace: told, and found where it is lacking
`consequences`     what follows from what was decided about deltas and records
`accusations`      fork proofs, verified, kept and told
`recordkeeping`    trust records: admitted, asked for, passed on
`leaves`           which records the store keeps, and when
`cuts`             how the disk carries out what is cut, bit by bit
`truncation`       what a revocation takes from the logs that are held
`statements`       freshness statements: made and passed on
`authorship`       own authors: drafts become signed deltas
`recollection`     recall: what the asker may read, before anything is ranked
`intake`           flies deltas through ingress
`own_flights`      runs of own authors: who writes at once shares a receipt
`landing`          what follows where a run passed: overlay, quota, writes
`flights`          runs that are judged together, and the signatures they wait for
`outcomes`         what intake says became of them
`waiting`          arrivals that wait for a missing piece
`ingress`          steps 0–13: the only way in
`locality`         step 5: where a delta may be
`judgement`        what the steps read and what they can say
`capacity`         what this node can afford: step 0, and quotas
`refusals`         every way to be refused: step, fault, cause, remedy
`pending`          what is decided and not yet durable, laid over the store
`quarantine`       what proven forks exclude
`freshness`        how old this peer's knowledge of revocations may be
`budget`           what peers, organisations and subnets may cost
`quota`            who takes how much of the store
`tolls`            what each frame and answer costs its peer
`expiry`           what has come to its end, and loses its body
`stores`           what is on its way to the disk, and what is owed
`smalltalk`        what a quiet hive says without a stream
`core`             what every part of a peer shares
`events`           what the driver tells a peer, and what a peer asks of it
`commands`         what users ask of a peer, and the answers
`messages`         what peers say on streams
`pauses`           what is tried in vain is tried ever less often
`bounded`          bounded memory of what was seen
`machine`          one door: events in, effects out, one deadline
`ports`            what the machines read and whom they ask
"""
