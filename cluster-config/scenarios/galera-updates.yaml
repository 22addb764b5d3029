about: >
  Transactions update the same rows of a MariaDB Galera cluster at the level `{isolation}`, and are judged as `{level}`. The
  clients of each member call `{host}`. Members compare only the writes of their transactions, and locks stay on one member, so
  concurrent updates at different members are not serializable. With `--with host=db-0.db`, all go to one member, and are.
needs: {mariadbd: mariadb-server, /usr/lib/galera: galera-4, rsync: rsync}
cluster: {servers: 1, nodes: 3}
with: {host: localhost, isolation: serializable, level: serializable}
ready: 5m
apply:
- apiVersion: v1
  kind: Service
  metadata: {name: db}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec:
    serviceName: db
    replicas: 3
    selector: {matchLabels: {app: db}}
    template:
      metadata: {labels: {app: db}}
      spec:
        terminationGracePeriodSeconds: 1
        securityContext: {runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
        containers:
        - name: mariadb
          image: mariadb:10.11
          command:
          - sh
          - -ec
          - |
            small="--no-defaults --datadir=/data/db --innodb-log-file-size=8M --innodb-buffer-pool-size=32M"
            others=db-0.db.default.svc.cluster.local
            if [ $(hostname) = db-0 ]; then others=; mariadb-install-db $small --skip-test-db --auth-root-authentication-method=normal >/dev/null; else mkdir -p /data/db; fi
            exec mariadbd $small --socket=/tmp/db.sock --skip-name-resolve --binlog-format=ROW --innodb-autoinc-lock-mode=2 \
              --wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-provider-options=gcache.size=8M \
              --wsrep-cluster-address=gcomm://$others --wsrep-node-address=$POD_IP --wsrep-sst-method=rsync
          readinessProbe:
            exec: {command: [mariadb, -uroot, --socket=/tmp/db.sock, -e, 'select count(*) from mysql.db']}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 512Mi}}}
setup:
- do: exec db-0 -- mariadb -uroot --socket=/tmp/db.sock -e 'create database t; create user app; grant all on t.* to app'
load:
- name: lists
  model: append
  in: pods -l app=db
  client: "mysql://app@{host}/t"
  isolation: "{isolation}"
  clients: 2
  every: 20ms
steps:
- {at: 5s, do: fault delay pod/db-2 10ms --for 10s}
expect:
- {always: lists, is: "{level}"}
rest: 1s
