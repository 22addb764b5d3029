# Each pod appends the greeting to a file in its volume when it starts.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-store
  labels: {release: {{ .Release.Name }}}
spec:
  serviceName: {{ .Release.Name }}-store
  replicas: 1
  selector:
    matchLabels: {release: {{ .Release.Name }}, app: store}
  template:
    metadata:
      labels: {release: {{ .Release.Name }}, app: store}
      annotations: {checksum/greeting: {{ sha256sum .Values.greeting | quote }}}
    spec:
      serviceAccountName: {{ .Release.Name }}
      terminationGracePeriodSeconds: 1
      initContainers:
      - name: greet
        image: busybox
        workingDir: /data
        command: [sh, -c, 'echo $GREETING >> greetings']
        envFrom: [{configMapRef: {name: {{ .Release.Name }}}}]
        volumeMounts: [{name: data, mountPath: /data}]
      containers:
      - name: main
        image: pause
        workingDir: /data
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
