about: >
  A single etcd exits when a sync of its write-ahead log fails. After the restart, it reads the unsaved record from the page
  cache, and appends to it. After a later power loss, it cuts the log off at that record, and loses the writes that its database
  file does not have yet. Needs /dev/fuse.
needs: {etcd: etcd-server, python3: python3}
cluster: {servers: 1, nodes: 1, storage-class: fuse}
apply:
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: client}
  data:
    client.py: |
      import base64, http.client, json, sys
      link = http.client.HTTPConnection("127.0.0.1", 2379)

      def ask(path, **fields):
          link.request("POST", "/v3/kv/" + path, json.dumps(dict((k, base64.b64encode(v.encode()).decode()) for k, v in fields.items())))
          answer = link.getresponse()
          body = answer.read()
          assert answer.status == 200, body
          return json.loads(body)

      for line in sys.stdin:
          request, response = json.loads(line), dict(type="ok")
          if request["f"] == "add":
              ask("put", key="n/%d" % request["value"], value="%09000d" % request["value"])
          else:
              response["value"] = [int(base64.b64decode(kv["value"]).lstrip(b"0")) for kv in ask("range", key="n/", range_end="n0").get("kvs", [])]
          print(json.dumps(response), flush=True)
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec:
    serviceName: db
    selector: {matchLabels: {app: db}}
    template:
      metadata: {labels: {app: db}}
      spec:
        terminationGracePeriodSeconds: 3
        containers:
        - name: db
          image: etcd
          workingDir: /data
          command:
          - sh
          - -ec
          - |
            exec etcd --data-dir etcd
          readinessProbe: {exec: {command: [bash, -c, "</dev/tcp/127.0.0.1/2379"]}, periodSeconds: 1, timeoutSeconds: 10}
          volumeMounts: [{name: data, mountPath: /data}, {name: client, mountPath: /client}]
        volumes: [{name: client, configMap: {name: client}}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Gi}}}
load:
- name: writes
  model: set
  in: pods -l app=db
  timeout: 1s
  every: 20ms
  run: /usr/bin/python3 -I /client/client.py
steps:
- {at: 2s, do: "fault volume pod/db-0 fail-sync --path '*.wal'"}
- {when: "logs db-0 matches 'ready to serve client requests'", do: get pods}
- {after: 500ms, do: "fault power-loss node of pod/db-0 --after 'sync *.wal' --wait 30s"}
expect:
- {always: writes, is: acknowledged-kept}
- {end: recovers}
rest: 2s
