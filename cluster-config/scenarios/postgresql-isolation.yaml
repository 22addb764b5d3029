about: >
  Transactions run on a PostgreSQL at the level `{isolation}` while it crashes, and are judged as `{level}`. Its
  `read-committed` keeps only that level, and its `repeatable-read` is `snapshot-isolation`, which allows write skew. With
  `--with isolation=serializable`, there is no anomaly.
needs: {/usr/lib/postgresql: postgresql}
cluster: {servers: 1, nodes: 1}
with: {isolation: repeatable-read, level: serializable}
apply:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: pg}
  spec:
    serviceName: pg
    selector: {matchLabels: {app: pg}}
    template:
      metadata: {labels: {app: pg}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - name: postgresql
          image: postgres:15
          env: [{name: PGHOST, value: 127.0.0.1}, {name: PGUSER, value: postgres}]
          command:
          - bash
          - -ec
          - |
            PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
            cd /data
            # PostgreSQL refuses to be root, which the first user of a sandbox is.
            as_nobody="unshare --user --map-user=65534 --map-group=65534"
            [ -e pg/PG_VERSION ] || $as_nobody initdb --pgdata=pg --username=postgres --auth=trust --no-sync
            rm -f pg/postmaster.pid
            # The shell stays the first process, because without root no command could join one in a further user namespace.
            $as_nobody postgres -D pg -c unix_socket_directories= -c shared_buffers=16MB \
              -c dynamic_shared_memory_type=mmap -c deadlock_timeout=20ms &
            wait $!
          readinessProbe: {exec: {command: [pg_isready, --quiet]}, periodSeconds: 1, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 256Mi}}}
load:
- name: lists
  model: append
  in: pods -l app=pg
  client: postgresql://postgres@localhost/postgres
  isolation: "{isolation}"
  clients: 8
  every: 10ms
steps:
- {at: 6s, do: fault crash pod/pg-0}
- {do: exec pg-0 -- pg_isready, retry: 60s}
expect:
- {always: lists, is: "{level}"}
rest: 4s
