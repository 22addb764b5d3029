# The mock driver. The test adds its programs as the config map `programs`.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: mock.csi.example.com}
spec: {attachRequired: true, podInfoOnMount: true}
---
{apiVersion: v1, kind: Secret, metadata: {name: stage, namespace: kube-system}, stringData: {password: stage}}
---
{apiVersion: v1, kind: Secret, metadata: {name: publish, namespace: kube-system}, stringData: {password: publish}}
---
{apiVersion: v1, kind: Secret, metadata: {name: expand, namespace: kube-system}, stringData: {password: expand}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: sidecars, namespace: kube-system}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: sidecars}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [list, watch, patch]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: sidecars}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: sidecars}
subjects: [{kind: ServiceAccount, name: sidecars, namespace: kube-system}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: sidecars, namespace: kube-system}
spec:
  selector: {matchLabels: {app: sidecars}}
  template:
    metadata: {labels: {app: sidecars}}
    spec:
      serviceAccountName: sidecars
      # No test partitions this node.
      nodeSelector: {kubernetes.io/hostname: n1}
      terminationGracePeriodSeconds: 1
      containers:
        - name: sidecars
          image: busybox
          command: [/usr/bin/python3, -B, /programs/sidecars.py]
          env: [{name: NODE, value: sidecars}]
          volumeMounts:
            - {name: programs, mountPath: /programs}
            - {name: mock, mountPath: /mock, mountPropagation: HostToContainer}
      volumes:
        - {name: programs, configMap: {name: programs}}
        - {name: mock, hostPath: {path: /mock}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: driver, namespace: kube-system}
spec:
  selector: {matchLabels: {app: driver}}
  template:
    metadata: {labels: {app: driver}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: driver
          image: busybox
          command: [/usr/bin/python3, -B, /programs/node.py]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          securityContext: {privileged: true}
          volumeMounts:
            - {name: programs, mountPath: /programs}
            - {name: mock, mountPath: /mock, mountPropagation: HostToContainer}
            - {name: socket, mountPath: /csi}
            - {name: pods, mountPath: /var/lib/kubelet/pods, mountPropagation: Bidirectional}
            - {name: plugins, mountPath: /var/lib/kubelet/plugins, mountPropagation: Bidirectional}
        - name: registrar
          image: busybox
          command: [/usr/bin/python3, -B, /programs/registrar.py]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts:
            - {name: programs, mountPath: /programs}
            - {name: mock, mountPath: /mock, mountPropagation: HostToContainer}
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - {name: programs, configMap: {name: programs}}
        - {name: mock, hostPath: {path: /mock}}
        - {name: socket, hostPath: {path: /var/lib/kubelet/plugins/mock, type: DirectoryOrCreate}}
        - {name: pods, hostPath: {path: /var/lib/kubelet/pods, type: Directory}}
        - {name: plugins, hostPath: {path: /var/lib/kubelet/plugins, type: Directory}}
        - {name: registration, hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}}
