about: >
  The container of a pod is killed. Its agent starts it again on the same node.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: crash, do: fault crash pod/ledger-1}
expect:
- about: It is started again, once.
  end: starts = 1
- about: The pod stays on its node.
  always: "wait --for=jsonpath={.spec.nodeName}={victim} pod/ledger-1"
- about: No pod ever runs twice.
  never: two-at-once
rest: 3s
