apiVersion: apps/v1
kind: StatefulSet
metadata: {name: shop, labels: {app: shop}}
spec:
  serviceName: shop
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: clock
        image: busybox
        workingDir: /data
        command: [sh, -c, 'echo open > door; n=0; while :; do echo tick $((n=n+1)); sleep 0.2; done']
        volumeMounts: [{name: data, mountPath: /data}]
      - name: web
        image: holdfast/httpd
        args: [--root, $(HOLDFAST_MOUNT_DATA), --port, "8080"]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /door, port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}]
      - name: echo
        image: busybox
        stdin: true
        command: [sh, -c, 'while read word; do echo got $word; done']
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec: {selector: {app: shop}, ports: [{name: http, port: 8000, targetPort: http}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: shop}
data: {colour: blue}
---
apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {password: sesame}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: shop}
spec: {minAvailable: 1, selector: {matchLabels: {app: shop}}}
