with: {mistake: torn-tail, version: wrong, size: 0-10000}
cluster: {servers: 1, nodes: 1}
apply:
- script.json
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec:
    serviceName: db
    selector: {matchLabels: {app: db}}
    template:
      metadata: {labels: {app: db}}
      spec:
        terminationGracePeriodSeconds: 1
        securityContext: {runAsUser: 1234, fsGroup: 1234}
        containers:
        - name: db
          image: store
          command: [/usr/bin/python3, -IS, /script/stores.py, serve, /data, "{mistake}", "{version}"]
          volumeMounts: [{name: data, mountPath: /data}, {name: script, mountPath: /script}]
        volumes: [{name: script, configMap: {name: script}}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Gi}}}
load:
- name: writes
  model: set
  in: pods -l app=db
  size: "{size}"
  settle: 2s
  run: /usr/bin/python3 -IS /script/stores.py connect
