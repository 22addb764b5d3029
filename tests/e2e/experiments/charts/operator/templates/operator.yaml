{{- $certificate := genSelfSignedCert "manager" nil (list (printf "manager.%s.svc" .Release.Namespace)) 1 }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: manager}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: manager}
subjects: [{kind: ServiceAccount, name: manager, namespace: {{ .Release.Namespace }}}]
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
---
apiVersion: v1
kind: Secret
metadata: {name: manager}
stringData:
  tls.pem: {{ print $certificate.Cert $certificate.Key | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: manager}
data:
  manager.py: {{ .Files.Get "manager.py" | quote }}
---
apiVersion: v1
kind: Service
metadata: {name: manager}
spec: {selector: {app: manager}, ports: [{port: 443, targetPort: 8443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: manager}
webhooks:
- name: caches.example.org
  rules: [{apiGroups: [example.org], apiVersions: [v1], resources: [caches], operations: [CREATE]}]
  clientConfig:
    service: {name: manager, namespace: {{ .Release.Namespace }}}
    caBundle: {{ b64enc $certificate.Cert }}
  admissionReviewVersions: [v1]
  sideEffects: None
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: manager}
spec:
  selector: {matchLabels: {app: manager}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: manager}}
    spec:
      serviceAccountName: manager
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: python
        command: [/usr/bin/python3, -u, /manager/manager.py, {{ quote .Values.restarts }}, {{ quote .Values.build }}]
        readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}
        volumeMounts: [{name: files, mountPath: /manager}]
      volumes:
      - name: files
        projected: {sources: [{configMap: {name: manager}}, {secret: {name: manager}}]}
