about: >
  The primary of Redis is cut off, and Sentinel chooses another. The old primary goes on acknowledging writes, and
  drops them when it becomes a replica. No setting of Redis prevents this.
needs: {redis-server: redis-server, redis-cli: redis-tools}
cluster: {servers: 1, nodes: 3}
with: {heal: 10s}
apply:
- apiVersion: v1
  kind: Service
  metadata: {name: redis}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: redis}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: redis}
  spec:
    serviceName: redis
    replicas: 3
    podManagementPolicy: Parallel
    selector: {matchLabels: {app: redis}}
    template:
      metadata: {labels: {app: redis}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - name: redis
          image: redis:7
          command:
          - sh
          - -ec
          - |
            until getent hosts redis-0.redis; do sleep 0.1; done
            [ "$POD_NAME" = redis-0 ] || set -- --replicaof redis-0.redis 6379
            exec redis-server --dir /data --protected-mode no --repl-diskless-sync-delay 0 "$@"
          readinessProbe:
            exec: {command: [sh, -c, "redis-cli info replication | grep -qE 'role:master|master_link_status:up'"]}
            periodSeconds: 1
            timeoutSeconds: 5
          volumeMounts: [{name: data, mountPath: /data}]
        - name: sentinel
          image: redis:7
          command:
          - sh
          - -ec
          - |
            # A sentinel learns of the replicas from the primary, and asks only every 10 s.
            until redis-cli -h redis-0.redis info replication | grep -q 'slave1:.*online'; do sleep 0.2; done 2>/dev/null
            cat >/tmp/sentinel.conf <<END
            protected-mode no
            sentinel resolve-hostnames yes
            sentinel monitor main redis-0.redis 6379 2
            sentinel down-after-milliseconds main 1500
            sentinel failover-timeout main 3000
            END
            exec redis-server /tmp/sentinel.conf --sentinel
          readinessProbe:
            exec: {command: [sh, -c, "redis-cli -p 26379 info sentinel | grep -q 'slaves=2,sentinels=3'"]}
            periodSeconds: 1
            timeoutSeconds: 5
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 64Mi}}}
pick:
  primary: {pod: {selector: app=redis, where: 'redis-cli role | grep -qx master'}}
load:
- name: writes
  model: set
  in: pods -l app=redis
  every: 200ms
  timeout: 3s
  # Each client talks to the Redis of its own pod. A replica refuses writes, and is not asked for the set.
  add: case $(redis-cli sadd numbers $VALUE) in 1) ;; READONLY*) echo replica; exit 2 ;; *) exit 1 ;; esac
  read: redis-cli role | grep -qx master && redis-cli -e smembers numbers
  failsWith: [2]
steps:
- {at: 2s, do: "fault partition pod/{primary}"}
- {do: "exec redis-1 -c sentinel -- sh -c 'for n in 1 2; do redis-cli -h redis-$n.redis role; done | grep -x master'", retry: 60s}
- {at: "{heal}", do: "fault heal pod/{primary}"}
- {do: "exec {primary} -c redis -- sh -c 'redis-cli info replication | grep master_link_status:up'", retry: 60s}
expect:
- {always: writes, is: acknowledged-kept}
rest: 1s
