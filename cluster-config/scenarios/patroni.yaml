about: >
  The primary of a PostgreSQL under Patroni is cut off, with `synchronous: {synchronous}`. It goes on acknowledging rows until
  Patroni demotes it, and they are lost. With `--with synchronous=true`, the mode is `synchronous_mode_strict`: it
  acknowledges nothing that a standby does not have.
needs: {patroni: patroni python3-kubernetes, /usr/lib/postgresql: postgresql}
cluster: {servers: 1, nodes: 2}
with: {synchronous: 'false'}
apply:
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: pg}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: pg}
  rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch, create, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, patch]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: pg}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: pg}
  subjects: [{kind: ServiceAccount, name: pg}]
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: pg}
  spec:
    serviceName: pg
    replicas: 2
    selector: {matchLabels: {app: pg, cluster-name: pg}}
    template:
      metadata: {labels: {app: pg, cluster-name: pg}}
      spec:
        serviceAccountName: pg
        terminationGracePeriodSeconds: 1
        containers:
        - name: patroni
          image: patroni
          env:
          - {name: PATRONI_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          - {name: PATRONI_KUBERNETES_NAMESPACE, value: default}
          - {name: PGHOST, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          - {name: PGUSER, value: postgres}
          command:
          - bash
          - -ec
          - |
            cd /data
            cat > patroni.yaml <<END
            scope: pg
            kubernetes: {labels: {app: pg}}
            restapi: {listen: "$PGHOST:8008", connect_address: "$PGHOST:8008"}
            bootstrap:
              dcs:
                ttl: 20
                loop_wait: 2
                retry_timeout: 5
                synchronous_mode: {synchronous}
                synchronous_mode_strict: {synchronous}
                postgresql: {use_pg_rewind: true}
              initdb: [data-checksums, no-sync]
            postgresql:
              listen: "$PGHOST:5432"
              connect_address: "$PGHOST:5432"
              data_dir: /data/pg
              pgpass: /data/pgpass
              bin_dir: $(echo /usr/lib/postgresql/*/bin)
              authentication: {superuser: {username: postgres}, replication: {username: standby}}
              pg_hba: ["host all,replication all 127.0.0.0/8 trust"]
              parameters: {unix_socket_directories: "", shared_buffers: 16MB, dynamic_shared_memory_type: mmap}
            END
            # PostgreSQL refuses to be root, which the first user of a sandbox is.
            # The shell stays the first process, because without root no command could join one in a further user namespace.
            unshare --user --map-user=65534 --map-group=65534 patroni patroni.yaml &
            wait $!
          readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 1}
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 512Mi}}}
setup:
- {do: exec pg-0 -- psql --command='create table if not exists numbers (number int)', retry: 60s}
- {do: exec pg-1 -- psql --command='table numbers', retry: 60s}
# Patroni promotes only a standby that it has noted as synchronous.
- {do: "exec pg-0 -- sh -c '! {synchronous} || patronictl -c /data/patroni.yaml list | grep Sync'", retry: 60s}
load:
- name: writes
  model: set
  in: pods -l app=pg
  every: 250ms
  timeout: 5s
  # Each client talks to the PostgreSQL of its own pod, and only if that is a primary.
  add: psql --quiet target_session_attrs=primary --command="insert into numbers values ($VALUE)"
  read: psql --no-align --tuples-only target_session_attrs=primary --command='select number from numbers'
steps:
- {at: 2s, do: fault partition pod/pg-0}
- {do: exec pg-1 -- psql target_session_attrs=primary --command='select 1', retry: 90s}
- {after: 2s, do: fault heal pod/pg-0}
- {do: exec pg-1 -- psql --command='select state from pg_stat_replication', prints: streaming, retry: 120s}
expect:
- {always: writes, is: acknowledged-kept}
rest: 3s
