about: >
  A node is cut off again and again, each time for longer than its lease. Its pod is held each time, and never
  replaced.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {do: "fault partition {victim} --for 4s --every 7s --times 2"}
expect:
- about: The pod is held.
  end: holds >= 1
- about: The pod stays on its node.
  always: "wait --for=jsonpath={.spec.nodeName}={victim} pod/ledger-1"
- about: No container is started.
  end: starts = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
