about: >
  The agent of a node is killed, and its pod goes on writing. The next agent takes it over without a restart.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault kill {victim}"}
- {when: wait --for=condition=Held pod/ledger-1, do: "fault restart {victim}"}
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
