apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {release: {{ .Release.Name }}}
data:
  GREETING: {{ quote .Values.greeting }}
---
# The password is drawn once, and read back at each upgrade.
{{- $former := lookup "v1" "Secret" .Release.Namespace .Release.Name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {release: {{ .Release.Name }}}
data:
  password: {{ dig "data" "password" (randAlphaNum 16 | b64enc) $former | quote }}
