about: >
  An operator keeps a database running, and the node of that database is cut off. With `force: {force}`, the operator force-deletes
  the held pod, so two copies write to one volume, as their logs show. With `--with force=no` it waits, and there is only one.
needs: {/usr/bin/python3: python3}
cluster: {servers: 1, nodes: 3}
with: {force: 'yes'}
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
- {apiVersion: example.com/v1, kind: Store, metadata: {name: orders}, spec: {size: 16Mi}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: store-operator}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: store-operator}
  rules:
  - {apiGroups: [example.com], resources: [stores, stores/status], verbs: [list, patch]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [create]}
  - {apiGroups: [''], resources: [pods], verbs: [get, delete]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create, patch]}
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
      import datetime, json, os, socket, ssl, time, urllib.error, urllib.request
      ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount/"
      SERVER = "https://%s:%s/" % (os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"])
      TLS = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ACCOUNT + "ca.crt"))
      OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), TLS)

      def call(method, group, path, body=None):
          kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
          headers = {"Authorization": "Bearer " + open(ACCOUNT + "token").read(), "Content-Type": kind}
          url, data = "%s%s/namespaces/default/%s" % (SERVER, group, path), body and json.dumps(body).encode()
          try:
              return json.load(OPENER.open(urllib.request.Request(url, data, headers, method=method), timeout=10))
          except urllib.error.HTTPError as error:
              if error.code not in (404, 409):
                  raise

      def renew_lease():
          now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
          lease = {"metadata": {"name": "store-operator"}, "spec": {"holderIdentity": socket.gethostname(), "renewTime": now}}
          if not call("PATCH", "apis/coordination.k8s.io/v1", "leases/store-operator", lease):
              call("POST", "apis/coordination.k8s.io/v1", "leases", lease)

      def set_of(name, size):
          apart = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "store-operator"}}}
          script = ("cd $HOLDFAST_MOUNT_DATA; while echo $NODE_NAME >>journal; "
                    "do tail -n 6 journal | xargs echo the last writers were; sleep 0.5; done")
          writer = {"name": "db", "image": "busybox", "command": ["sh", "-c", script],
                    "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
          pod = {"containers": [writer], "terminationGracePeriodSeconds": 1,
                 "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}}
          claim = {"accessModes": ["ReadWriteOncePod"], "resources": {"requests": {"storage": size}}}
          return {"metadata": {"name": name}, "spec": {
              "serviceName": name, "selector": {"matchLabels": {"app": name}},
              "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
              "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]}}

      def reconcile(store):
          name = store["metadata"]["name"]
          pod = call("GET", "api/v1", "pods/%s-0" % name)
          if not pod:
              call("POST", "apis/apps/v1", "statefulsets", set_of(name, store["spec"]["size"]))
          facts = {one["type"] for one in (pod or {}).get("status", {}).get("conditions", []) if one["status"] == "True"}
          state = "Unreachable" if "Held" in facts else "Ready" if "Ready" in facts else "Starting"
          if store.get("status", {}).get("state") != state:
              print("store", name, "is", state, flush=True)
              call("PATCH", "apis/example.com/v1", "stores/%s/status" % name, {"status": {"state": state}})
          elif state == "Unreachable" and os.environ["FORCE"] == "yes":
              print("replacing the pod of store", name, flush=True)
              call("DELETE", "api/v1", "pods/%s-0?gracePeriodSeconds=0" % name)

      while True:
          renew_lease()
          for store in call("GET", "apis/example.com/v1", "stores")["items"]:
              reconcile(store)
          time.sleep(0.5)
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
          env: [{name: FORCE, value: '{force}'}]
          volumeMounts: [{name: program, mountPath: /program}]
        volumes: [{name: program, configMap: {name: store-operator}}]
ready: 2m
steady: ['wait --for=jsonpath={.status.state}=Ready stores/orders']
steps:
- {at: 1s, name: cut, do: fault partition node of pod/orders-0}
- {when: 'wait --for=jsonpath={.status.state}=Unreachable stores/orders', do: get pods -o wide}
- {after: 8s, do: fault clear}
expect:
- {about: The operator notices that its pod is held., after: cut, by: 30s, that: 'wait --for=jsonpath={.status.state}=Unreachable stores/orders'}
- {about: The database never runs twice., never: two-at-once}
rest: 2s
