apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-front
  labels: {release: {{ .Release.Name }}}
spec:
  replicas: {{ .Values.front.replicas }}
  selector:
    matchLabels: {release: {{ .Release.Name }}, app: front}
  template:
    metadata:
      labels: {release: {{ .Release.Name }}, app: front}
      annotations: {checksum/greeting: {{ sha256sum .Values.greeting | quote }}}
    spec:
      serviceAccountName: {{ .Release.Name }}
      containers:
      - name: web
        image: holdfast/httpd
        args: [--port, "8080"]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1, timeoutSeconds: 20}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-front
  labels: {release: {{ .Release.Name }}}
spec:
  selector: {release: {{ .Release.Name }}, app: front}
  ports: [{name: http, port: 8000, targetPort: http}]
