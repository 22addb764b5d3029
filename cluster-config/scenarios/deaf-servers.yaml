about: >
  A node hears the servers, and they do not hear it. To them it looks dead, while its pod goes on writing.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim} --one-way out"}
- {when: wait --for=condition=Held pod/ledger-1, do: "fault heal {victim}"}
expect:
- about: The pod is held within 6 s of the cut.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/ledger-1
- about: No container is started.
  end: starts = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
