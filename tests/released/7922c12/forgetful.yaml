about: A store empties its file at each start, so a crash loses acknowledged writes.
cluster: {servers: 1, nodes: 1, runtime: process, network: host}
with: {open: truncate -s 0}
apply:
- login.yaml
- apiVersion: apps/v1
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
          command: [sh, -c, '{open} $HOLDFAST_MOUNT_DATA/values && exec sleep 100000']
          envFrom: [{secretRef: {name: login}}]
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
setup:
- {do: [exec, store-0, --, sh, -c, 'test -e $HOLDFAST_MOUNT_DATA/values'], retry: 60s}
load:
- name: values
  model: set
  in: pods -l app=store
  every: 300ms
  settle: 5s
  add: test $PASSWORD = opensesame && echo $VALUE >>$HOLDFAST_MOUNT_DATA/values
  read: cat $HOLDFAST_MOUNT_DATA/values
steady: [rollout status sts/store]
rest: 1s
