about: >
  A node is drained while it is cut off. Its held pod cannot be stopped, so it stays until the node is back.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/ledger-1, do: "drain {victim} --timeout=2s", mayFail: true}
- {after: 1s, name: heal, do: "fault heal {victim}"}
- {when: wait --for=condition=Ready pod/ledger-1, do: "drain {victim}"}
expect:
- about: Nothing is started while the node is cut off.
  during: faults
  that: starts = 0
- about: The pod moves once the node is back.
  after: heal
  end: starts = 1
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
