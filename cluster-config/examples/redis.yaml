# Needs `holdfast up --host-programs`, and Redis on this machine.
# A Redis that is written to, and two replicas that follow it by its name: after every move they find it again.
apiVersion: v1
kind: Service
metadata:
  name: redis
  labels:
    app: redis
spec:
  clusterIP: None
  selector:
    app: redis
  ports:
  - name: redis
    port: 6379
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
spec:
  serviceName: redis
  replicas: 3
  selector:
    matchLabels:
      app: redis
  template:
    metadata:
      labels:
        app: redis
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: redis
        image: redis:7
        command:
        - sh
        - -ec
        - |
          # Whoever is force-deleted on a machine that is cut off may still write: its successor waits for this lock.
          exec 9>/var/lib/redis/lock
          flock 9
          [ "$POD_NAME" = redis-0 ] || set -- --replicaof redis-0.redis 6379
          # Each pod listens only on its own address, so this works with --network=host, too.
          exec redis-server --bind "$POD_IP" --protected-mode no --dir /var/lib/redis --appendonly yes \
            --repl-diskless-sync-delay 0 "$@"
        ports:
        - name: redis
          containerPort: 6379
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - redis-cli -h "$POD_IP" info replication | grep -qE 'role:master|master_link_status:up'
          periodSeconds: 1
        volumeMounts:
        - name: data
          mountPath: /var/lib/redis
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 256Mi
