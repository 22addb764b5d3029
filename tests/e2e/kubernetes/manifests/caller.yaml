# A pod that may read the config maps of its namespace.
{apiVersion: v1, kind: ServiceAccount, metadata: {name: caller}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: caller}
rules: [{apiGroups: [""], resources: [configmaps], verbs: [list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: caller}
roleRef: {kind: Role, name: caller}
subjects: [{kind: ServiceAccount, name: caller}]
---
{apiVersion: v1, kind: Service, metadata: {name: my-store}, spec: {ports: [{name: sql, port: 5432}]}}
---
# It writes the code of each answer, or 000.
apiVersion: v1
kind: Pod
metadata: {name: caller}
spec:
  serviceAccountName: caller
  terminationGracePeriodSeconds: 1
  containers:
    - name: main
      image: busybox
      command:
        - sh
        - -c
        - |
          cd /var/run/secrets/kubernetes.io/serviceaccount
          ask() {
            curl --silent --noproxy '*' --max-time 1 --output /dev/null --write-out '%{http_code} ' --cacert ca.crt \
              --header "authorization: Bearer $(cat token)" \
              "https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(cat namespace)/$1"
          }
          while sleep 0.1; do ask configmaps; ask secrets; echo "$MY_STORE_SERVICE_PORT_SQL"; done
