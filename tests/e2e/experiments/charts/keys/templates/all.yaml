apiVersion: apps/v1
kind: StatefulSet
metadata: {name: keys}
spec:
  selector: {matchLabels: {app: keys}}
  template:
    metadata:
      labels: {app: keys}
      annotations: {revision: "{{ .Release.Revision }}"}
    spec:
      containers:
      - name: etcd
        image: etcd
        args: [--data-dir=/data/etcd, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://$(POD_IP):2379"]
        ports: [{containerPort: 2379}]
        readinessProbe: {httpGet: {path: /health, port: 2379}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  {{- if .Values.persistence }}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 256Mi}}}
  {{- else }}
      volumes: [{name: data, emptyDir: {}}]
  {{- end }}
