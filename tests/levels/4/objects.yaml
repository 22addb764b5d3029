# The fields of event level 4 that need no running pod.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: gated}
spec:
  serviceName: gated
  replicas: 0
  podManagementPolicy: Parallel
  selector: {matchExpressions: [{key: app, operator: In, values: [gated, fenced]}]}
  template:
    metadata: {labels: {app: gated}}
    spec:
      terminationGracePeriodSeconds: 1
      readinessGates: [{conditionType: example.com/open}]
      containers: [{name: main, image: busybox, command: [sleep, "100000"], volumeMounts: [{name: scratch, mountPath: /scratch}]}]
      volumes:
      - name: scratch
        ephemeral:
          volumeClaimTemplate:
            metadata: {labels: {use: scratch}}
            spec: {storageClassName: standard, accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: tuned}
spec:
  serviceName: tuned
  replicas: 0
  selector: {matchLabels: {app: tuned}}
  template:
    metadata: {labels: {app: tuned}}
    spec:
      securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]}
      containers:
      - name: main
        image: busybox
        command: [sleep, "100000"]
        securityContext: {privileged: true}
        volumeMounts:
        - {name: host, mountPath: /in, mountPropagation: HostToContainer}
        - {name: host, mountPath: /out, mountPropagation: Bidirectional}
      volumes: [{name: host, hostPath: {path: /tuned, type: DirectoryOrCreate}}]
---
# No node has this label until a test adds it.
apiVersion: v1
kind: Pod
metadata: {name: brief}
spec:
  nodeSelector: {place: attic}
  activeDeadlineSeconds: 1
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: careful}
spec:
  suspend: true
  podReplacementPolicy: Failed
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: busybox, command: ["true"]}]
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: widget-1}
revision: 1
data: {size: 3}
---
apiVersion: v1
kind: Service
metadata: {name: tuned}
spec: {clusterIP: None, selector: {app: tuned}}
