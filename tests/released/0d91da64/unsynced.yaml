about: A store that syncs its values only at its start.
cluster: {servers: 1, nodes: 1}
apply:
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
          command: [sh, -c, 'touch /data/values && sync /data/values /data && exec sleep 100000']
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
load:
- name: writes
  model: set
  in: pods -l app=store
  settle: 1s
  add: echo $VALUE >>/data/values
  read: tr -d '\0' </data/values
