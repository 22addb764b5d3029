apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-redis
stringData:
  redis-password: {{ randAlphaNum 16 | quote }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-redis
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: redis}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redis}
    spec:
      containers:
      - name: redis
        image: db:{{ .Values.image.tag }}
        command: [sh, -c, 'exec redis-server --dir /data --requirepass "$PASSWORD" {{ join " " .Values.extraFlags }}']
        env:
        - name: PASSWORD
          valueFrom:
            secretKeyRef: {name: {{ .Release.Name }}-redis, key: redis-password}
        ports: [{containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
        volumeMounts:
        - {name: data, mountPath: /data}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 64Mi}}
