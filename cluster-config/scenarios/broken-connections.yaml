about: >
  All connections of the servers break, three times. Everybody connects again, and no pod notices.
# On a busy machine, an agent may not have found the leader again before the next break. The lease outlasts all three.
cluster: {servers: 3, nodes: 3, server-argument: --lease=7s}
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
# An agent that stayed away would lose its lease in this time, also if a new leader has begun it again.
rest: 16s
