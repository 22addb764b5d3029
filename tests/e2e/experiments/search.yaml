about: >
  Two members share a file of numbers. A member that starts asks the other one for a sign of life. If that one holds its lock and
  stays silent, the file is taken for broken, and emptied. So a loss needs a crash of one member during a pause of the other.
cluster: {servers: 1, nodes: 1}
with: {repair: ': > numbers'}
apply:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: store}
  spec:
    serviceName: store
    replicas: 2
    selector: {matchLabels: {app: store}}
    template:
      metadata: {labels: {app: store}}
      spec:
        terminationGracePeriodSeconds: 0
        volumes: [{name: shared, hostPath: {path: /store, type: DirectoryOrCreate}}]
        containers:
        - name: store
          image: busybox
          volumeMounts: [{name: shared, mountPath: /data}]
          command:
          - sh
          - -c
          - |
            cd /data
            peer=store-$((1 - ${POD_NAME#store-}))
            is_silent() { [ -e $peer.ping ] && ! flock -n $peer.lock true; }
            touch numbers $peer.ping
            # A member that has just started is silent for a moment, too.
            stays_silent() { for try in 1 2 3 4 5 6; do is_silent || return; sleep 0.5; done; is_silent; }
            stays_silent && {repair}
            exec 9>$POD_NAME.lock
            flock 9
            while sleep 0.3; do rm -f $POD_NAME.ping; done
pick:
  first: {pod: {selector: statefulset.kubernetes.io/pod-name=store-0}}
load:
- {name: writes, model: set, in: pods -l app=store, every: 700ms, settle: 6s, add: echo $VALUE >> /data/numbers, read: cat /data/numbers}
# No steps.
rest: 1s
