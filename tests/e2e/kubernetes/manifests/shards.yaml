apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: done}
spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: shards}
spec:
  completions: 2
  completionMode: Indexed
  template:
    spec:
      restartPolicy: Never
      volumes: [{name: data, persistentVolumeClaim: {claimName: done}}]
      containers:
      - name: main
        image: busybox
        workingDir: /data
        command: [sh, -c, 'echo $JOB_COMPLETION_INDEX >> done && cat done']
        volumeMounts: [{name: data, mountPath: /data}]
