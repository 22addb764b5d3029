# The scenario of the kept run. Later programs must accept this file, too.
about: A node is cut off and comes back. Its pod is held meanwhile.
cluster: {servers: 3, nodes: 2}
apply: ['example:ledger']
with: {node: n1}
pick: {victim: node of pod/ledger-1}
load:
- {name: changes, clients: 1, every: 1s}
steady: [rollout status sts/ledger]
steps:
- {at: 1s, name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/ledger-1, within: 20s, do: [cordon, "{node}"]}
- {at: 7s, do: "fault heal {victim}"}
- {do: get pod absent, mayFail: true}
expect:
- {about: The pod is held., after: cut, by: 15s, that: wait --for=condition=Held pod/ledger-1}
- {always: "wait --for=jsonpath={.spec.nodeName}={victim} pod/ledger-1"}
- {end: starts = 0}
- {never: two-at-once}
- {always: changes, is: acknowledged-kept}
rest: 1s
seed: 7
