# Objects that have every field between them. Each is small, so that random edits meet in one place.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, generateName: d, namespace: blue, labels: {app: db}, annotations: {note: text}}
spec:
  replicas: 3
  serviceName: db
  podManagementPolicy: Parallel
  revisionHistoryLimit: 4
  minReadySeconds: 5
  paused: true
  ordinals: {start: 2}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 3, maxUnavailable: 50%}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db, tier: back}, annotations: {note: text}}
    spec:
      containers: [{name: main, image: db}]
  volumeClaimTemplates:
    - metadata: {name: data, labels: {app: db}, annotations: {note: text}}
      spec: {storageClassName: fast, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: processes}
spec:
  selector: {matchLabels: {app: db}, matchExpressions: [{key: app, operator: Exists}]}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 10
      restartPolicy: Always
      readinessGates: [{conditionType: example.com/open}]
      hostNetwork: true
      shareProcessNamespace: true
      serviceAccountName: db
      automountServiceAccountToken: false
      enableServiceLinks: false
      hostAliases: [{ip: 10.0.0.1, hostnames: [one, two]}]
      initContainers: [{name: side, image: db, restartPolicy: Always}, {name: first, image: db}]
      containers:
        - name: main
          image: db
          imagePullPolicy: Always
          command: [db, run]
          args: [--fast]
          workingDir: /work
          stdin: true
          stdinOnce: true
          tty: true
          ports: [{name: http, containerPort: 80, protocol: TCP, hostPort: 80, hostIP: 127.0.0.1}, {containerPort: 53, protocol: UDP}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: resources}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: main
          image: db
          resources:
            requests: {cpu: 100m, memory: 64Mi, ephemeral-storage: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: security}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {runAsUser: 1, runAsGroup: 2, runAsNonRoot: true, supplementalGroups: [4, 3], fsGroup: 5,
                        fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: main
          image: db
          securityContext:
            runAsUser: 6
            runAsGroup: 7
            runAsNonRoot: false
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: true
            privileged: true
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE, CHOWN]}
            seccompProfile: {type: RuntimeDefault}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: variables}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: main
          image: db
          env:
            - {name: A, value: text}
            - {name: B, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.hostIPs}}}
            - {name: C, valueFrom: {resourceFieldRef: {containerName: main, resource: limits.cpu, divisor: 1m}}}
            - {name: D, valueFrom: {configMapKeyRef: {name: texts, key: a, optional: true}}}
            - {name: E, valueFrom: {secretKeyRef: {name: keys, key: a, optional: true}}}
          envFrom:
            - {prefix: F_, configMapRef: {name: texts, optional: true}}
            - {secretRef: {name: keys, optional: true}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: probes}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: main
          image: db
          ports: [{name: http, containerPort: 80}]
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: HTTPS, httpHeaders: [{name: Accept, value: text}]}
            initialDelaySeconds: 2
            timeoutSeconds: 3
            periodSeconds: 4
            successThreshold: 5
            failureThreshold: 6
          livenessProbe: {tcpSocket: {port: http}, terminationGracePeriodSeconds: 7}
          startupProbe: {grpc: {port: 81, service: db}}
          lifecycle: {postStart: {exec: {command: [begin]}}, preStop: {sleep: {seconds: 3}}}
        - name: other
          image: db
          readinessProbe: {exec: {command: [check]}}
          lifecycle: {preStop: {httpGet: {path: /stop, port: 82}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: placement}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: main, image: db}]
      nodeSelector: {disk: ssd}
      tolerations: [{key: gpu, operator: Equal, value: big, effect: NoSchedule}, {operator: Exists}]
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{key: zone, operator: In, values: [b, a]}]
                matchFields: [{key: metadata.name, operator: NotIn, values: [n1]}]
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 5, preference: {matchExpressions: [{key: cores, operator: Gt, values: ["2"]}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: neighbours}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: main, image: db}]
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: zone, namespaces: [blue], labelSelector: {matchLabels: {app: web}}}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 5, podAffinityTerm: {topologyKey: zone, namespaceSelector: {}, labelSelector: {}}}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: zone, labelSelector: {matchExpressions: [{key: app, operator: Exists}]}}
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 9
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchExpressions: [{key: app, operator: In, values: [web]}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mounts}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: main
          image: db
          volumeMounts:
            - {name: scratch, mountPath: /a, readOnly: true, subPath: part, mountPropagation: HostToContainer}
            - {name: shared, mountPath: /b, subPathExpr: $(POD_NAME)}
      volumes:
        - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 64Mi}}
        - {name: shared, persistentVolumeClaim: {claimName: shared, readOnly: true}}
        - {name: host, hostPath: {path: /srv, type: Directory}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: files}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: main, image: db}]
      volumes:
        - {name: texts, configMap: {name: texts, optional: true, defaultMode: 256, items: [{key: a, path: a, mode: 384}]}}
        - {name: keys, secret: {secretName: keys, optional: true, defaultMode: 256, items: [{key: a, path: a}]}}
        - name: fields
          downwardAPI:
            defaultMode: 256
            items:
              - {path: name, mode: 384, fieldRef: {fieldPath: metadata.name}}
              - {path: memory, resourceFieldRef: {containerName: main, resource: requests.memory, divisor: 1Mi}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: projections}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: main, image: db}]
      volumes:
        - name: all
          projected:
            defaultMode: 256
            sources:
              - configMap: {name: texts, optional: true, items: [{key: a, path: a}]}
              - secret: {name: keys}
              - serviceAccountToken: {path: token}
              - downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}
---
apiVersion: v1
kind: Pod
metadata: {name: bare, labels: {app: tool}, annotations: {note: text}}
spec:
  nodeName: n1
  restartPolicy: Never
  containers: [{name: main, image: db, resources: {requests: {cpu: 100m}, limits: {cpu: "2"}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: tuned}
spec:
  activeDeadlineSeconds: 60
  securityContext: {sysctls: [{name: net.ipv4.tcp_keepalive_time, value: "45"}]}
  containers: [{name: main, image: db, volumeMounts: [{name: scratch, mountPath: /scratch}]}]
  volumes:
    - name: scratch
      ephemeral:
        volumeClaimTemplate:
          metadata: {labels: {use: scratch}, annotations: {note: goes with its pod}}
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: shared, labels: {app: db}, finalizers: [example.com/backup]}
spec:
  storageClassName: fast
  volumeName: made
  volumeMode: Filesystem
  accessModes: [ReadWriteMany, ReadWriteOnce]
  selector: {matchLabels: {disk: ssd}}
  resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: made, labels: {disk: ssd}, annotations: {note: text}}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce, ReadOnlyMany]
  storageClassName: fast
  persistentVolumeReclaimPolicy: Retain
  claimRef: {apiVersion: v1, kind: PersistentVolumeClaim, namespace: blue, name: shared, fieldPath: spec}
  csi: {driver: dir.holdfast.dev, volumeHandle: made}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /srv/data}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [a]}]}]}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: host}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /srv/data, type: DirectoryOrCreate}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast, labels: {disk: ssd}, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: dir.holdfast.dev
parameters: {type: ssd}
reclaimPolicy: Retain
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
mountOptions: [noatime]
---
apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec:
  type: NodePort
  selector: {app: web}
  publishNotReadyAddresses: true
  sessionAffinity: None
  ports: [{name: http, protocol: TCP, port: 80, targetPort: http, nodePort: 30080}, {name: admin, port: 81, targetPort: 8081}]
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 53, protocol: UDP}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: texts, annotations: {note: text}}
data: {a: text, b: "1"}
binaryData: {c: /w==, d: YQ==}
immutable: true
---
apiVersion: v1
kind: Secret
metadata: {name: keys}
type: Opaque
data: {a: /w==}
stringData: {b: text}
immutable: true
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: members}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: db}
    matchExpressions: [{key: task, operator: NotIn, values: [repair]}, {key: group, operator: In, values: [west, east]}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: voters}
spec:
  minAvailable: 50%
  selector: {matchExpressions: [{key: votes, operator: Exists}, {key: task, operator: DoesNotExist}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: no-bound}
spec: {selector: {}}
