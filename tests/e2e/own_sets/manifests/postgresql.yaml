apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: db}
  ports: [{name: client, port: 5432, appProtocol: tcp}]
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
      securityContext: {runAsNonRoot: true, fsGroup: 999, fsGroupChangePolicy: Always}
      initContainers:
      - name: clone
        image: postgres
        command:
        - sh
        - -c
        - |
          [ "$HOSTNAME" = db-0 ] || [ -s "$PGDATA/standby.signal.done" ] && exit
          until rm -rf "$PGDATA" && pg_basebackup -h db-0.db -U postgres -D "$PGDATA" -R -c fast --no-sync; do sleep 1; done
          echo done > "$PGDATA/standby.signal.done"
        volumeMounts: [{name: data, mountPath: /data}]
      containers:
      - name: postgres
        image: postgres
        args: [postgres, -c, shared_buffers=16MB, -c, wal_keep_size=128MB,
          -c, wal_receiver_timeout=4s, -c, wal_retrieve_retry_interval=1s]
        env: [{name: POSTGRES_HOST_AUTH_METHOD, value: trust}]
        readinessProbe:
          exec: {command: [pg_isready]}
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
