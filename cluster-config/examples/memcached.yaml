# Needs `holdfast up --host-programs`, and memcached on this machine.
# Three memcached that start all at once and keep nothing: a pod without a volume still has its name, whatever happens to it.
apiVersion: v1
kind: Service
metadata:
  name: memcached
  labels:
    app: memcached
spec:
  clusterIP: None
  selector:
    app: memcached
  ports:
  - name: memcached
    port: 11211
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: memcached
spec:
  serviceName: memcached
  replicas: 3
  # No member needs another one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: memcached
  template:
    metadata:
      labels:
        app: memcached
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - name: memcached
        image: memcached:1.6
        args:
        - --memory-limit=16
        ports:
        - name: memcached
          containerPort: 11211
        readinessProbe:
          tcpSocket:
            port: 11211
          periodSeconds: 1
