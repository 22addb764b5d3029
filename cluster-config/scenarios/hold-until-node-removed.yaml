about: >
  A person removes a node that is cut off, and so declares its pods dead. They are not, so one runs twice until the
  node is back.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim}"}
- {name: remove, when: wait --for=condition=Held pod/ledger-1, do: "delete node {victim}"}
- {when: wait --for=condition=Ready pod/ledger-1, do: "fault heal {victim}"}
expect:
- about: The pod is held within 6 s of the cut.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/ledger-1
- about: The pod runs twice after the removal.
  after: remove
  ever: two-at-once
rest: 3s
