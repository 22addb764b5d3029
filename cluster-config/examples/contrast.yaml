# A stateless pod and a stateful one, both on n1. After `holdfast fault partition n1` both are held. The deployment starts
# another pod on another node, because two of them do no harm. The set does not, because the old pod may still write.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: front
spec:
  selector:
    matchLabels:
      app: front
  template:
    metadata:
      labels:
        app: front
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - {key: kubernetes.io/hostname, operator: In, values: [n1]}
      containers:
      - name: nginx
        image: nginx:1.27
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
spec:
  serviceName: store
  selector:
    matchLabels:
      app: store
  template:
    metadata:
      labels:
        app: store
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference:
              matchExpressions:
              - {key: kubernetes.io/hostname, operator: In, values: [n1]}
      containers:
      - name: writer
        image: busybox
        workingDir: /data
        command: [sh, -c, 'while :; do echo "written on $NODE_NAME" >> log; sleep 1; done']
        volumeMounts:
        - name: data
          mountPath: /data
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      storageClassName: standard
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 16Mi
