about: >
  The leader is killed while clients make changes. Another server takes over, and no pod notices.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/ledger]
steps:
- {do: fault kill leader --for 3s}
expect:
- about: Another server is elected within 3 s.
  by: 3s
  that: elections >= 1
- about: No change fails.
  always: changes failed = 0
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
- about: No pod is held.
  end: holds = 0
rest: 1s
