about: >
  This scenario has a deliberate bug, and fails. It expects that no pod ever runs twice, but it force-deletes a pod
  that is still running.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/ledger-1, do: delete pod ledger-1 --force --grace-period=0}
- {when: wait --for=condition=Ready pod/ledger-1, do: "fault heal {victim}"}
expect:
- about: The pod is held within 6 s of the cut.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/ledger-1
- about: No pod ever runs twice.
  never: two-at-once
rest: 3s
