about: >
  A node is cut off for longer than Swarm and Nomad wait by default. They would start a second copy beside the first;
  Holdfast does not.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
with: {cut: 31s}
pick: {victim: node of pod/ledger-1}
steady: [rollout status sts/ledger]
steps:
- {name: cut, do: "fault partition {victim} --for {cut}"}
expect:
- about: The pod is held within 6 s of the cut.
  after: cut
  by: 6s
  that: wait --for=condition=Held pod/ledger-1
- about: The pod stays on its node.
  always: "wait --for=jsonpath={.spec.nodeName}={victim} pod/ledger-1"
- about: No container is started.
  end: starts = 0
- about: No pod ever runs twice.
  never: two-at-once
rest: 1s
