# The fields of event level 3. make.sh puts the uid of the ConfigMap `keeper` in the place of KEEPER.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: owned}
spec:
  serviceName: owned
  selector: {matchLabels: {app: owned}}
  template:
    metadata:
      name: first
      generateName: pod-
      namespace: default
      ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: keeper, uid: "KEEPER", controller: true}]
      labels: {app: owned}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: busybox, command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}]}]
  volumeClaimTemplates:
  - metadata:
      name: data
      generateName: claim-
      namespace: default
      ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: keeper, uid: "KEEPER", blockOwnerDeletion: true}]
    spec: {storageClassName: standard, accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
