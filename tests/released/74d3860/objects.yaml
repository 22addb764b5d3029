# The objects and fields that need event level 1. The stored data also has the objects of ../2180a53/objects.yaml.
apiVersion: v1
kind: Pod
metadata: {name: done, labels: {app: bare}, annotations: {note: it has ended}}
spec:
  restartPolicy: Never
  serviceAccountName: robot
  containers: [{name: main, image: busybox, command: [echo, done]}]
---
apiVersion: v1
kind: Pod
metadata: {name: alone, labels: {app: bare}}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: main, image: busybox, command: [sleep, "100000"]}]
---
apiVersion: v1
kind: Pod
metadata: {name: pending, labels: {app: bare}}
spec:
  restartPolicy: OnFailure
  priorityClassName: high
  terminationGracePeriodSeconds: 1
  nodeSelector: {place: attic}
  containers: [{name: main, image: busybox, command: [sh, -c, "echo placed; exec sleep 100000"]}]
---
apiVersion: v1
kind: Service
metadata: {name: outside}
spec:
  type: NodePort
  sessionAffinity: ClientIP
  externalTrafficPolicy: Local
  selector: {app: wide}
  ports: [{name: http, port: 8080, targetPort: http, nodePort: 32741}]
---
apiVersion: v1
kind: Service
metadata: {name: balanced}
spec:
  type: LoadBalancer
  selector: {app: wide}
  ports: [{port: 8081, nodePort: 32742}]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: tuned}
provisioner: dir.holdfast.dev
mountOptions: [noatime]
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: export}
spec:
  capacity: {storage: 3Gi}
  accessModes: [ReadWriteMany]
  storageClassName: exports
  mountOptions: [hard]
  nfs: {server: files.example.com, path: /export}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}]
---
# It has no pods, so its template may have fields that need a sandbox or a port of the machine.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: wide}
spec:
  serviceName: outside
  replicas: 0
  selector: {matchLabels: {app: wide}}
  template:
    metadata: {labels: {app: wide}}
    spec:
      serviceAccountName: robot
      imagePullSecrets: [{name: registry}]
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: wide}}}
      hostNetwork: true
      shareProcessNamespace: true
      hostAliases: [{ip: 192.0.2.1, hostnames: [files.example.com]}]
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}]
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 10, preference: {matchExpressions: [{key: zone, operator: Exists}]}}
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {labelSelector: {matchLabels: {app: web}}, topologyKey: kubernetes.io/hostname}
      containers:
      - name: main
        image: busybox
        command: [sleep, "100000"]
        terminationMessagePolicy: FallbackToLogsOnError
        env: [{name: OWN_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        ports: [{name: http, containerPort: 8080, hostPort: 8080, hostIP: 127.0.0.1}]
        resources: {requests: {ephemeral-storage: 1Mi}, limits: {ephemeral-storage: 2Mi}}
        securityContext: {privileged: true, capabilities: {add: [NET_BIND_SERVICE]}}
        readinessProbe: {httpGet: {path: /ready, port: http, scheme: HTTPS, httpHeaders: [{name: X-Probe, value: ready}]}}
        lifecycle: {preStop: {httpGet: {path: /stop, port: http}}}
        volumeMounts:
        - {name: logs, mountPath: /logs, subPathExpr: $(OWN_NAME)}
        - {name: all, mountPath: /all}
      volumes:
      - {name: logs, hostPath: {path: /var/log/wide, type: DirectoryOrCreate}}
      - name: all
        projected: {defaultMode: 288, sources: [{configMap: {name: settings}}, {secret: {name: login}}]}
