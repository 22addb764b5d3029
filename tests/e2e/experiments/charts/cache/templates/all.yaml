apiVersion: v1
kind: Secret
metadata: {name: cache}
stringData: {word: "swordfish-{{ .Release.Name }}"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  redis.conf: |
    save ""
    repl-diskless-sync-delay 0
    appendonly {{ ternary "yes" "no" .Values.appendonly }}
    appendfsync always
---
apiVersion: v1
kind: Service
metadata: {name: cache}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: cache}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  serviceName: cache
  replicas: 2
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      containers:
      - name: redis
        image: debian
        command:
        - sh
        - -c
        - |
          word=$(cat $REDIS_PASSWORD_FILE)
          [ "$(hostname)" = cache-0 ] || set -- --replicaof cache-0.cache 6379
          exec redis-server /settings/redis.conf --dir /data --requirepass "$word" --masterauth "$word" "$@"
        env: [{name: REDIS_PASSWORD_FILE, value: /login/word}]
        ports: [{containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}, {name: login, mountPath: /login}, {name: settings, mountPath: /settings}]
      volumes: [{name: login, secret: {secretName: cache}}, {name: settings, configMap: {name: settings}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 64Mi}}}
