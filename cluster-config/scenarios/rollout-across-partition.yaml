about: >
  A rolling update begins while the node of one pod is cut off. It waits for that pod, and is completed after the
  heal.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {name: update, when: wait --for=condition=Held pod/ledger-1, do: rollout restart sts/ledger}
- {name: heal, after: 3s, do: "fault heal {victim}"}
expect:
- about: No pod is replaced while one is held.
  during: faults
  that: starts = 0
- about: All three are replaced afterwards.
  after: heal
  end: starts = 3
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
