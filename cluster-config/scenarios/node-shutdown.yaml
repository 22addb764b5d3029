about: >
  A node is shut down in good order. Its agent stops the pod first, so that starts elsewhere without a hold.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {do: "fault shutdown {victim} --for 5s"}
expect:
- about: The pod is started again, once.
  end: starts = 1
- about: No pod is held.
  end: holds = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
