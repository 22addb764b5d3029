about: >
  An operator with three planted bugs, which show only under faults. It keeps two Secrets for each store, and a ConfigMap while the
  store wants a backup. `holdfast experiment search buggy-operator --account default/store-operator` finds the bugs, and
  `--with mended=crash,stale,lag` mends them.
needs: {/usr/bin/python3: python3}
cluster: {servers: 1, nodes: 1}
with: {mended: none}
apply:
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: stores.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Store, plural: stores}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
- {apiVersion: example.com/v1, kind: Store, metadata: {name: orders}, spec: {tls: false, backup: false}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: store-operator}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: store-operator}
  rules:
  - {apiGroups: [example.com], resources: [stores, stores/status], verbs: [get, list, watch, patch]}
  - {apiGroups: [''], resources: [secrets, configmaps], verbs: [get, create, delete]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: store-operator}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: store-operator}
  subjects: [{kind: ServiceAccount, name: store-operator}]
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: store-operator}
  data:
    main.py: |
      import json, os, ssl, urllib.error, urllib.request
      ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount/"
      SERVER = "https://%s:%s/" % (os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"])
      TLS = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ACCOUNT + "ca.crt"))
      OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), TLS)
      MENDED = os.environ["MENDED"].split(",")

      def send(method: str, path: str, body: dict | None = None) -> urllib.response.addinfourl:
          kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
          headers = {"Authorization": "Bearer " + open(ACCOUNT + "token").read(), "Content-Type": kind}
          group = "apis/example.com/v1" if path.startswith("stores") else "api/v1"
          url, data = "%s%s/namespaces/default/%s" % (SERVER, group, path), body and json.dumps(body).encode()
          return OPENER.open(urllib.request.Request(url, data, headers, method=method))

      def call(method: str, path: str, body: dict | None = None) -> dict:
          try:
              return json.load(send(method, path, body))
          except urllib.error.HTTPError as error:
              if error.code not in (404, 409):
                  raise
              return {}

      def reconcile(store: dict) -> None:
          name = store["metadata"]["name"]
          # The bug for a stale view: it deletes the backup on the word of its cache.
          if "stale" in MENDED:
              store = call("GET", "stores/" + name)
          # The bug for a crash: it takes the first Secret as a sign that both exist.
          if store["spec"]["tls"] and ("crash" in MENDED or not call("GET", "secrets/%s-key" % name)):
              for part in ("-key", "-certificate"):
                  call("POST", "secrets", {"metadata": {"name": name + part}, "stringData": {"pem": os.urandom(16).hex()}})
          if store["spec"]["backup"]:
              call("POST", "configmaps", {"metadata": {"name": name + "-backup"}})
          else:
              call("DELETE", "configmaps/%s-backup" % name)
          call("PATCH", "stores/%s/status" % name, {"status": {"observedGeneration": store["metadata"]["generation"]}})

      # As client-go does, it takes any state at its start, and the present one after a watch has expired.
      listed = call("GET", "stores?resourceVersion=0")
      pending = listed["items"]
      while True:
          for store in pending:
              reconcile(store)
          for line in send("GET", "stores?watch=true&resourceVersion=" + listed["metadata"]["resourceVersion"]):
              event = json.loads(line)
              if event["type"] in ("ADDED", "MODIFIED"):
                  reconcile(event["object"])
          listed = call("GET", "stores")
          # The bug for a lag: it trusts that its watch has shown it every change.
          pending = listed["items"] if "lag" in MENDED else []
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: store-operator}
  spec:
    selector: {matchLabels: {app: store-operator}}
    template:
      metadata: {labels: {app: store-operator}}
      spec:
        serviceAccountName: store-operator
        terminationGracePeriodSeconds: 1
        containers:
        - name: operator
          image: python:3
          command: [/usr/bin/python3, /program/main.py]
          env: [{name: MENDED, value: '{mended}'}]
          volumeMounts: [{name: program, mountPath: /program}]
        volumes: [{name: program, configMap: {name: store-operator}}]
ready: 2m
setup:
- {do: 'wait --for=jsonpath={.status.observedGeneration}=1 stores/orders --timeout=2m'}
steps:
- {do: [patch, stores/orders, --type=merge, -p, '{"spec": {"tls": true}}']}
- {after: 2s, do: [patch, stores/orders, --type=merge, -p, '{"spec": {"backup": true}}']}
rest: 2s
