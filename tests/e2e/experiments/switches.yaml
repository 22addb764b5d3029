about: The store of switches.py, which is in the ConfigMap of program.json. Each test appends its steps and expectations.
cluster: {server-argument: '--lease=60s', servers: 1, nodes: 2, network: pods}
with:
  switches: honest
  model: set
  # The label of the clients' pods, and the server that they call.
  app: store
  host: 127.0.0.1
  ready: 60s
  settle: 60s
  rest: 0s
  every: 100ms
  program: /usr/bin/python3 -IS /program/switches.py
apply:
- program.json
- apiVersion: v1
  kind: Service
  metadata: {name: store}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: store}, ports: [{port: 7000}]}
- apiVersion: v1
  kind: Service
  metadata: {name: primary}
  spec: {selector: {statefulset.kubernetes.io/pod-name: store-0}, ports: [{port: 7000}]}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: store}
  spec:
    serviceName: store
    replicas: 2
    podManagementPolicy: Parallel
    selector: {matchLabels: {app: store}}
    template:
      metadata: {labels: {app: store}}
      spec:
        terminationGracePeriodSeconds: 1
        volumes: [{name: program, configMap: {name: program}}]
        containers:
        - name: store
          image: python
          command: [sh, -c, 'exec {program} serve {switches}']
          readinessProbe: {tcpSocket: {port: 7000}, periodSeconds: 1, timeoutSeconds: 10}
          volumeMounts: [{name: data, mountPath: /data}, {name: program, mountPath: /program}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: client}
  spec:
    selector: {matchLabels: {app: client}}
    template:
      metadata: {labels: {app: client}}
      spec:
        terminationGracePeriodSeconds: 1
        volumes: [{name: program, configMap: {name: program}}]
        containers:
        - {name: client, image: python, command: [sleep, '100000'], volumeMounts: [{name: program, mountPath: /program}]}
ready: '{ready}'
load:
- {name: w, model: '{model}', in: 'pods -l app={app}', run: '{program} client {host}', every: '{every}', timeout: 30s, settle: '{settle}'}
rest: '{rest}'
