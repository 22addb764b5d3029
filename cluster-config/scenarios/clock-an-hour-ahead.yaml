about: >
  The clock of the leader jumps an hour ahead, and back again. Leases do not depend on it, so no node counts as lost.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/ledger]
steps:
- {do: fault clock leader +1h --for 3s}
expect:
- about: No pod is held.
  end: holds = 0
- about: No change fails.
  always: changes failed = 0
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
- about: No container is started.
  end: starts = 0
rest: 2s
