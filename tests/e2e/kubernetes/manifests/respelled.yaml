# gRPC shows each of these in another form than it has here.
apiVersion: v1
kind: PersistentVolume
metadata: {name: respelled}
spec: {storageClassName: by-hand, accessModes: [ReadWriteOnce], capacity: {storage: 1Mi}, hostPath: {path: /respelled}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: respelled}
spec: {storageClassName: none, accessModes: [ReadWriteMany, ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: respelled}
spec: {minAvailable: 1, selector: {matchLabels: {app: none}}}
---
apiVersion: v1
kind: Pod
metadata: {name: respelled}
spec:
  tolerations: [{key: a, value: b}]
  containers:
  - {name: main, image: busybox, resources: {limits: {memory: 64Mi}}, volumeMounts: [{name: data, mountPath: /data}]}
  volumes:
  - {name: scratch, emptyDir: {}}
  - {name: data, persistentVolumeClaim: {claimName: respelled, readOnly: true}}
