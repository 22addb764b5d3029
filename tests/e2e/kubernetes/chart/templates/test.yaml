apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  labels: {release: {{ .Release.Name }}}
  annotations: {helm.sh/hook: test}
spec:
  restartPolicy: Never
  containers:
  - name: test
    image: busybox
    command: [sh, -c, 'test -n "$password" && echo the greeting is $GREETING']
    envFrom:
    - configMapRef: {name: {{ .Release.Name }}}
    - secretRef: {name: {{ .Release.Name }}}
