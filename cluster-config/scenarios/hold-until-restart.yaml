about: >
  A node that is cut off restarts. That proves its processes dead, so its pod starts elsewhere, and never runs twice.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/ledger-1, do: "fault restart {victim} --new-boot"}
- {when: wait --for=condition=Ready pod/ledger-1, do: "fault heal {victim}"}
expect:
- about: The pod is held within 6 s of the cut.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/ledger-1
- about: The pod is started again, once.
  end: starts = 1
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
