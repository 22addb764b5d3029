# The kinds and fields of event level 2. The label marks the objects that the test compares.
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {level: two}, annotations: {note: "Grüße: \"a\"\nb"}}
---
apiVersion: v1
kind: Namespace
metadata: {name: ending, labels: {level: two}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: guarded, namespace: ending, labels: {level: two}, finalizers: [example.com/guard]}
data: {key: value}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: owned, namespace: shop, labels: {level: two}}
data: {key: value}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: clerk, namespace: shop, labels: {level: two}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader, namespace: shop, labels: {level: two}}
rules: [{apiGroups: [""], resources: [pods], verbs: [get, list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader, namespace: shop, labels: {level: two}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
subjects: [{kind: ServiceAccount, name: clerk, namespace: shop}]
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: lock, namespace: shop, labels: {level: two}}
spec: {holderIdentity: one, leaseDurationSeconds: 15}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com, labels: {level: two}}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, singular: widget, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {size: {type: integer, maximum: 9}, colour: {type: string, default: red}}}
          status: {type: object, properties: {phase: {type: string}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: unbounded, namespace: shop, labels: {level: two}}
spec:
  selector: {matchExpressions: [{key: app, operator: In, values: [front, store]}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store, namespace: shop, labels: {level: two}}
spec:
  serviceName: store
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      serviceAccountName: clerk
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        imagePullPolicy: Never
        command: [sleep, "100000"]
        resources: {requests: {memory: "1048576"}}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data, labels: {level: two}}
    spec: {storageClassName: standard, accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: front, namespace: shop, labels: {level: two}}
spec:
  selector: {matchLabels: {app: front}}
  template:
    metadata: {labels: {app: front, level: two}}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: guard, namespace: shop, labels: {level: two}}
spec:
  selector: {matchLabels: {app: guard}}
  template:
    metadata: {labels: {app: guard}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: once, namespace: shop, labels: {level: two}}
spec:
  completions: 2
  completionMode: Indexed
  template:
    spec:
      nodeName: n1
      restartPolicy: Never
      containers: [{name: main, image: busybox, command: ["true"]}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: broken, namespace: shop, labels: {level: two}}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - {name: main, image: busybox, command: [sh, -c, echo last words; exit 3], terminationMessagePolicy: FallbackToLogsOnError}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly, namespace: shop, labels: {level: two}}
spec:
  schedule: 0 3 * * *
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers: [{name: main, image: busybox, command: ["true"]}]
