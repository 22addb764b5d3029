# A pod with each kind of notice. It needs a sandbox. A start of the cluster removes it, because it is bare.
apiVersion: v1
kind: Pod
metadata: {name: noticed}
spec:
  terminationGracePeriodSeconds: 1
  nodeSelector: {kubernetes.io/hostname: n1}
  securityContext: {fsGroup: 1234}
  containers:
  # The liveness probes stop both containers. The first has no handler for the signal, and the second goes on after it.
  - name: deaf
    image: covering
    command: [/usr/bin/busybox, sleep, "100000"]
    livenessProbe: &failing {tcpSocket: {port: 1}, periodSeconds: 1, failureThreshold: 2}
    volumeMounts: [{name: data, mountPath: /data}]
  - name: slow
    image: busybox
    command: [sh, -c, 'trap : TERM; while :; do sleep 1; done']
    livenessProbe: *failing
  volumes: [{name: data, persistentVolumeClaim: {claimName: data-web-2}}]
