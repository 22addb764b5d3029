# Two copies of one controller of Kubernetes, on two nodes. The test puts the path of the program in.
{apiVersion: v1, kind: ServiceAccount, metadata: {name: manager}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: manager}
rules:
  - {apiGroups: [""], resources: [pods, replicationcontrollers, replicationcontrollers/status, events], verbs: ["*"]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: manager}
roleRef: {kind: ClusterRole, name: manager}
subjects: [{kind: ServiceAccount, namespace: default, name: manager}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: manager}
spec:
  replicas: 2
  selector: {matchLabels: {app: manager}}
  template:
    metadata: {labels: {app: manager}}
    spec:
      serviceAccountName: manager
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: manager}}}
      containers:
        - name: main
          image: kube-controller-manager
          command: [PROGRAM]
          args:
            - --controllers=replicationcontroller
            - --secure-port=0
            - --flex-volume-plugin-dir=/tmp/plugins
            - --leader-elect-lease-duration=8s
            - --leader-elect-renew-deadline=6s
            - --leader-elect-retry-period=1s
---
apiVersion: v1
kind: ReplicationController
metadata: {name: idle}
spec:
  replicas: 1
  template:
    metadata: {labels: {app: idle}}
    spec: {containers: [{name: main, image: pause}]}
