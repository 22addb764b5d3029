about: >
  The agent of a node stands still, as on an overloaded machine, and its pod goes on writing.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault pause {victim}"}
- {when: wait --for=condition=Held pod/ledger-1, do: "fault resume {victim}"}
expect:
- about: The pod is held within 6 s.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/ledger-1
- about: No container is started.
  end: starts = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
