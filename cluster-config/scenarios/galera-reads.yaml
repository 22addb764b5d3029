about: >
  Clients write and read at all three members of a MariaDB Galera cluster with `wsrep_sync_wait={wait}`, while one member is slow.
  With `0`, the default, a member answers before it has applied what the others have committed, so reads are stale. With
  `--with wait=7`, all operations are linearizable.
needs: {mariadbd: mariadb-server, /usr/lib/galera: galera-4, rsync: rsync, /usr/lib/python3/dist-packages/pymysql: python3-pymysql}
cluster: {servers: 1, nodes: 3}
with: {wait: '0'}
ready: 5m
apply:
- apiVersion: v1
  kind: Service
  metadata: {name: db}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: client}
  data:
    client.py: |
      import json, sys, pymysql
      db = pymysql.connect(unix_socket="/tmp/db.sock", user="root", database="t", autocommit=True).cursor()
      db.execute("set wsrep_sync_wait = {wait}")
      for line in sys.stdin:
          asked, answer = json.loads(line), {"type": "ok"}
          try:
              if asked["f"] == "read":
                  db.execute("select max(v) from kv where k = %s", [asked["key"]])
                  answer["value"] = db.fetchone()[0]
              else:
                  db.execute("update kv set v = %s where k = %s", [asked["value"], asked["key"]])
          except pymysql.MySQLError as error:
              # 1213: the transaction has lost a conflict, and is rolled back.
              answer = {"type": "fail" if error.args[0] == 1213 else "info", "error": str(error)}
          print(json.dumps(answer), flush=True)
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
          volumeMounts: [{name: data, mountPath: /data}, {name: client, mountPath: /client}]
        volumes: [{name: client, configMap: {name: client}}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 512Mi}}}
setup:
- do: >
    exec db-0 -- mariadb -uroot --socket=/tmp/db.sock
    -e 'create database t; create table t.kv (k int primary key, v int); insert into t.kv values (1, null)'
- {do: exec db-2 -- mariadb -uroot --socket=/tmp/db.sock -e 'select k from t.kv', prints: '1', retry: 30s}
load:
- {name: keys, model: register, keys: 1, in: pods -l app=db, clients: 2, every: 5ms, timeout: 5s, operations: [read, write], run: /usr/bin/python3 /client/client.py}
steps:
- {at: 2s, do: fault cpu pod/db-2 10% --for 25s}
expect:
- {always: keys, is: linearizable}
rest: 1s
