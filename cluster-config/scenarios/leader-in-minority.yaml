about: >
  The leader is cut off together with one node. The other two servers elect a new leader, and hold the pod of that
  node. A client at the old leader gets nothing acknowledged that is lost later.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
load:
- {name: changes, clients: 2, every: 100ms}
- {name: minority, at: leader}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault split leader,{victim}"}
- {when: wait --for=condition=Held pod/ledger-1, do: fault heal}
expect:
- about: Another server is elected.
  end: elections >= 1
- about: The pod is held within 12 s.
  after: cut
  by: 12s
  that: wait --for=condition=Held pod/ledger-1
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
- about: So is every one at the old leader.
  always: minority
  is: acknowledged-kept
- about: No container is started.
  end: starts = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
