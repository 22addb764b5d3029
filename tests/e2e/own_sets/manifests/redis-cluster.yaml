apiVersion: v1
kind: ConfigMap
metadata: {name: redis}
data:
  update-node.sh: |
    #!/bin/sh
    [ ! -e nodes.conf ] || sed -i "/myself/ s/ [0-9.]*:6379/ $POD_IP:6379/" nodes.conf
    exec "$@"
  redis.conf: |
    cluster-enabled yes
    cluster-node-timeout 3000
    appendonly yes
    appendfsync always
    protected-mode no
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: db}
  ports: [{name: client, port: 6379, appProtocol: tcp}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      serviceAccountName: redis
      securityContext: {fsGroup: 999}
      containers:
      - name: redis
        image: redis:7
        command: [/conf/update-node.sh, redis-server, /conf/redis.conf]
        ports:
        - {name: client, containerPort: 6379}
        - {name: gossip, containerPort: 16379}
        readinessProbe:
          exec: {command: [redis-cli, ping]}
          periodSeconds: 5
          timeoutSeconds: 20
        volumeMounts:
        - {name: conf, mountPath: /conf}
        - {name: data, mountPath: /data}
      volumes:
      - name: conf
        configMap: {name: redis, defaultMode: 0755}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
