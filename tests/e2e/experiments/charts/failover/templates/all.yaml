apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  start: |
    ask() { timeout 1 redis-cli -h arbiter -p 7000 get "$1" | grep .; }
    me=$(hostname)
    is_empty() { [ "$primary" = "$me" ] && [ ! -e /data/appendonlydir ] && ask has-data; }
    until primary=$(ask primary) {{ if not .Values.startsEmpty }}&& ! is_empty{{ end }}; do
      {{- if .Values.startsAlone }}
      primary=$me; break
      {{- end }}
      sleep 0.5
    done
    [ "$primary" = "$me" ] || set -- --replicaof "$primary.db" 6379
    exec redis-server --dir /data --protected-mode no --save '' --appendonly yes --appendfsync always --repl-diskless-sync-delay 0 "$@"
  arbiter: |
    trap exit TERM
    redis-server --port 7000 --protected-mode no --save '' &
    tell() { pod=$1; shift; timeout 1 redis-cli -h "$pod.db" "$@" 2>/dev/null; }
    primary=db-0 misses=0
    while sleep 1; do
      redis-cli -p 7000 set primary $primary >/dev/null
      if tell $primary role | grep -qx master; then
        misses=0
        redis-cli -p 7000 set has-data yes >/dev/null
        for pod in db-0 db-1 db-2; do
          [ $pod = $primary ] || tell $pod replicaof $primary.db 6379 >/dev/null
        done
      elif redis-cli -p 7000 get has-data | grep -q . && [ $((misses += 1)) -ge 8 ]; then
        for pod in db-0 db-1 db-2; do
          tell $pod info replication | tr -d '\r' | sed -n "s/^slave_repl_offset:\(.*\)/\1 $pod/p"
        done | {{ ternary "cat" "sort -rn" .Values.promotesFirst }} | cut -d' ' -f2 | head -1 >/tmp/next
        read -r next </tmp/next && tell $next replicaof no one && primary=$next misses=0
      fi
    done
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}}
---
apiVersion: v1
kind: Service
metadata: {name: arbiter}
spec: {clusterIP: None, selector: {app: arbiter}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: arbiter}
spec:
  selector: {matchLabels: {app: arbiter}}
  template:
    metadata: {labels: {app: arbiter}}
    spec:
      # No event of the tests hits the node for clients.
      nodeSelector: {holdfast.dev/clients: "true"}
      tolerations: [{operator: Exists}]
      containers:
      - {name: arbiter, image: debian, command: [sh, /scripts/arbiter], volumeMounts: [{name: scripts, mountPath: /scripts}]}
      volumes: [{name: scripts, configMap: {name: scripts}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 3
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 15
      containers:
      - name: redis
        image: debian
        command: [sh, /scripts/start]
        ports: [{containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}, {name: scripts, mountPath: /scripts}]
      volumes: [{name: scripts, configMap: {name: scripts}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 64Mi}}}
