about: >
  The disk of the leader is full. It ends rather than acknowledge what it cannot keep, and another server takes over.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/ledger]
steps:
- {do: fault disk leader full --for 4s}
expect:
- about: Another server is elected.
  during: faults
  that: elections >= 1
- about: No change fails.
  always: changes failed = 0
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
rest: 1s
