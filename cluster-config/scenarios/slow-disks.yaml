about: >
  The disks of all servers are slow. Each change waits for them, and none fails.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/ledger]
steps:
- {do: fault disk servers slow 50ms --for 4s}
expect:
- about: Changes take longer than a sync.
  during: faults
  that: changes p50 >= 50ms
- about: No change fails.
  always: changes failed = 0
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
rest: 1s
