"""The issuer service, which enrols and renews nodes and agents, and its client.

Enrolment and renewal use streams without a client certificate, authenticated by the invite's secret
or the key being renewed. If the issuer lacks the record, the node repeats its request inside
`renewal-with-chain`. A refusal carries the revocation that caused it, if any.

With a governance log, the issuer adds the tag `epoch:EPOCH@NOT_BEFORE_MS` to the `storage_backends`
of each node record; epoch 0 means unknown. `own-epoch:EPOCH@NOT_BEFORE_MS` says the same for
private namespaces only, and `recall-days:DAYS` states an offline recall window other than 90 days.
`keys:ROLE,ROLE` lists the organisation's keys on the node's disk.
"""
