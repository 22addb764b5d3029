about: >
  Compares the rate of a ready-made client with that of commands. Both work on registers of one PostgreSQL at the same time,
  so the ratio is that of the counts in their verdicts.
needs: {/usr/lib/postgresql: postgresql}
cluster: {servers: 1, nodes: 1}
apply: [../../../cluster-config/examples/postgresql.yaml]
setup:
- do: exec postgresql-0 -- psql -h postgresql-0 -U postgres -c 'create table kv as select 1 as k, null::int as v'
load:
- name: ready-made
  model: register
  in: pods -l statefulset.kubernetes.io/pod-name=postgresql-0
  every: 1ms
  keys: 1
  operations: [read, write]
  client: postgresql://postgres@localhost/postgres
- name: commands
  model: register
  in: pods -l statefulset.kubernetes.io/pod-name=postgresql-0
  every: 1ms
  keys: 1
  read: psql -h $POD_IP -U postgres -Atc "select v from kv where k = $KEY"
  write: psql -h $POD_IP -U postgres -qc "update kv set v = $VALUE where k = $KEY"
steps: [{at: 9s, do: get pods}]
rest: 0s
