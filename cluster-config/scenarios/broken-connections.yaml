about: >
  All connections of the servers break, three times. Everybody connects again, and no pod notices.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/ledger]
steps:
- {do: fault reset servers --every 1s --times 3}
expect:
- about: No pod is held.
  end: holds = 0
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
- about: No container is started.
  end: starts = 0
rest: 3s
