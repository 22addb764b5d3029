# The scenario of the kept run. Later programs must accept this file, too.
about: Transactions of PostgreSQL at repeatable-read keep snapshot isolation. The account of its pod makes one request.
needs: {/usr/lib/postgresql: postgresql, curl: curl}
cluster: {servers: 1, nodes: 1, zones: [east]}
ready: 3m
apply:
- login.yaml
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
pick:
  primary: {pod: {selector: app=pg, in: pods -l app=pg, where: [test, $(CANDIDATE_NAME), '=', pg-0]}}
operator: {account: default/default, quiet: 1s, within: 1m, ignore: [update configmaps/lock]}
load:
- name: lists
  model: append
  in: pods -l app=pg
  client: postgresql://postgres@localhost/postgres?target_session_attrs=primary&sslmode=disable
  password: {secret: login, key: PASSWORD}
  isolation: repeatable-read
  before: ["SET lock_timeout = '100ms'"]
  clients: 8
  keys: 4
  every: 50ms
  settle: 30s
steps:
- pick: primary
  do:
  - exec
  - '{primary}'
  - --
  - sh
  - -c
  - >-
    cd /var/run/secrets/kubernetes.io/serviceaccount && curl -sS --noproxy '*' --cacert ca.crt --oauth2-bearer $(cat token)
    https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/default/pods
  prints: Forbidden
expect:
- {always: lists, is: snapshot-isolation}
- {object: statefulset/pg, count: 1, minCreations: 1, maxCreations: 1, fields: {spec.replicas: 1}}
rest: 1s
seed: 7
