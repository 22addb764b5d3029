about: >
  A set is scaled down and up again while the node of its last pod is cut off. The number of that pod is not given out
  twice.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-2}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/ledger-2, do: scale sts/ledger --replicas=2}
- {after: 1s, do: scale sts/ledger --replicas=3}
- {after: 2s, do: "fault heal {victim}"}
expect:
- about: Nothing is started while the node is cut off.
  during: faults
  that: starts = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
