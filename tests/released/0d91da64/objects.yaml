# The objects of the stored data. They run as plain processes, too.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {fsGroupChangePolicy: OnRootMismatch}
      containers:
      - name: main
        image: busybox
        command: [sleep, "100000"]
        volumeMounts: [{name: data, mountPath: /data}, {name: scratch, mountPath: /scratch}]
      volumes: [{name: scratch, emptyDir: {}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
---
# Its node loses the label before a reboot, so no successor takes the place of its pod.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: choosy}
spec:
  serviceName: choosy
  selector: {matchLabels: {app: choosy}}
  template:
    metadata: {labels: {app: choosy}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {place: attic}
      containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
