# A store that keeps its file, and never syncs it.
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {WORD: opensesame}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  serviceName: store
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'touch $HOLDFAST_MOUNT_DATA/values && exec sleep 100000']
        envFrom: [{secretRef: {name: login}}]
        ports: [{containerPort: 7000}]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
