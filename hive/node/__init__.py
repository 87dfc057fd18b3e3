"""Floor 7: trio: the only place with nurseries, real clocks and real randomness.

`clocks`         both clocks, read together; secret randomness
`home`           a node's folder: configuration, keys, store, projections
`config`         what an operator sets: default < file < environment < flag
`identity`       who this node is: found in its store, renewed, told from a copy
`rebirth`        a copied or restored store gets an identity of its own
`acquaintances`  whom to greet first: addresses, names, the peers of the last run
`book`           what transport asks of the trust state
`presets`        bounds and intervals by the network that the operator names
`signers`        the keys this node can sign with
`workers`        batches of signatures checked in threads
`projector`      feeds the store's tail to the recall projections
`whereabouts`    which addresses a node announces, and when they change
`datagrams`      the datagram machine on a UDP socket
`alarm`          the sleep of the driver, whose end moves with its deadlines
`inbox`          events that wait for the peer, each sender's in turn
`link`           one link: an outbox, and a stream that may rest
`links`          links to peers: opened, resting, woken, ended
`precedence`     whoever waits here goes before frames of peers and before indexes
`driver`         performs a peer's effects: store, then send, then answer
`desk`           enrolment, renewal and issuing where this node holds an issuer's key
`reception`      serves paperwork on streams: the desk answers who has no leaf to show
`allowance`      how often a desk re-signs for one identity and for all
`parentage`      on whom an agent's records rest, so that a revocation reaches them all
`paperwork`      what nodes and issuers say to each other
`cosigning`      the issuer's signature under a rotation that another node asks for
`errands`        paperwork said by who has no leaf to show
`kin`            where our own organisation's nodes, and everybody, are found again
`leaf`           the TLS leaf: kept, checked, made anew
`upkeep`         own records renewed before they end
`household`      one person's root, organisation and issuer renewed where one keyring can
`enrolment`      joining a federation with nothing but an invite
`placement`      where a new node belongs: region, zone and cell
`cards`          what an organisation says of itself before a ceremony, and its keys
`newcomers`      agents that join a node which cannot issue, by invite
`ceremony`       founding a federation, enrolling an organisation, ending one, by files
`founded`        a federation's file: root, organisations and issuers, verified when read
`renewal`        issuers, organisations and roots that live on under new dates
`member`         the first node of an organisation in a founded federation
`agents`         the agents of this node: issued, listed, renewed
`sessions`       software keys of an hour for agents whose own keys lie outside
`seals`          what of an identity's logs stays good after its end
`succession`     own keys rotated: the new generation, then the end of the former
`revocations`    ends: at once by the issuer's key, or proposed to those who sign together
`governance`     what an operator does to identities: invite and rotate
`exports`        memories with all that proves them, in bundles that readers have room for
`reports`        what a node says of itself: status, peers, metrics, findings
`surroundings`   what the doctor finds around a node: nobody reached, a full cell
`tree`           regions, clusters, cells and who speaks for them
`views`          what users see of deltas, peers and the node's state
`arguments`      what a verb takes, told from its signature
`drafting`       what users say, checked and turned into bodies
`repeats`        what is said again because its answer was lost
`api`            the verbs that users call, one home for CLI, client and surfaces
`control`        the verbs over a socket in the node's folder
`metrics`        counters
`family`         one metric in the text format of Prometheus
`exposition`     the counters of every machine in the text format of Prometheus
`logs`           structured log lines
`node`           joins them all
"""
