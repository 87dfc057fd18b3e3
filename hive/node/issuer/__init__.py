"""The issuer service, which enrols and renews nodes and agents, and its client.

Enrolment and renewal use streams without a client certificate, authenticated by the invite's secret
or the key being renewed. If the issuer lacks the record, the node repeats its request inside
`renewal-with-chain`. A refusal carries the revocation that caused it, if any. Under a policy, an
issuer excludes 0.1 nodes by requiring that wrapper for node renewals, and the tag `policies` in an
enrolment's `storage_backends`. With a governance log, it adds `epoch:EPOCH@NOT_BEFORE_MS` to that
field of each node record; epoch 0 means unknown. `own-epoch:EPOCH@NOT_BEFORE_MS` says the same for
private namespaces only, and `recall-days:DAYS` states an offline recall window other than 90 days.
`keys:ROLE,ROLE` lists the organisation's keys on the node's disk.
"""
