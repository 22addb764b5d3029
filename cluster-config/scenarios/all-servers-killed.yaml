about: >
  All servers are killed, and start again. The pods run on meanwhile, and nothing that was acknowledged is lost.
cluster: {servers: 3, nodes: 3}
apply: ['example:ledger']
load:
- {name: changes, clients: 2, every: 100ms}
steady: [rollout status sts/ledger]
steps:
- {do: fault kill servers --for 3s}
expect:
- about: A leader is elected.
  end: elections >= 1
- about: Every acknowledged change is in the log.
  always: changes
  is: acknowledged-kept
- about: No container is started.
  end: starts = 0
rest: 3s
