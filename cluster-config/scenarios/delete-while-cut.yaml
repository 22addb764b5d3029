about: >
  A pod is deleted in the ordinary way while its node is cut off. Its successor waits until the node has stopped it.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {name: delete, when: wait --for=condition=Held pod/ledger-1, do: delete pod ledger-1 --wait=false}
- {after: 3s, do: "fault heal {victim}"}
expect:
- about: Nothing is started while the node is cut off.
  during: faults
  that: starts = 0
- about: The pod is replaced in the end.
  end: starts = 1
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
