about: >
  The primary of a MongoDB replica set is cut off, while clients insert with the write concern `w: {w}`. With `1`, it goes on
  acknowledging until it steps down, and those documents are rolled back. With `--with w=majority`, none is lost.
needs: {mongod: mongodb, /usr/lib/python3/dist-packages/pymongo: python3-pymongo}
# MongoDB takes every address of 127.0.0.0/8 for its own.
cluster: {servers: 1, nodes: 3, pod-addresses: private}
with: {w: '1'}
apply:
- apiVersion: v1
  kind: Service
  metadata: {name: mongo}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: mongo}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: client}
  data:
    client.py: |
      import json, sys, pymongo
      from pymongo.errors import NotMasterError, PyMongoError
      own = pymongo.MongoClient("127.0.0.1", directConnection=True, retryWrites=False, w=int("{w}") if "{w}".isdigit() else "{w}")
      numbers = own.test.numbers
      if sys.argv[1:] == ["start"]:
          members = [{"_id": n, "host": "mongo-%d.mongo.default.svc.cluster.local" % n} for n in range(3)]
          own.admin.command("replSetInitiate", {"_id": "rs", "members": members})
      elif sys.argv[1:] == ["primary"]:
          sys.exit(not own.is_primary)
      elif sys.argv[1:] == ["steady"]:
          sys.exit(sorted(one["state"] for one in own.admin.command("replSetGetStatus")["members"]) != [1, 2, 2])
      else:
          for line in sys.stdin:
              asked, answer = json.loads(line), {"type": "ok"}
              try:
                  if asked["f"] == "read":
                      answer["value"] = [one["_id"] for one in numbers.find()]
                  else:
                      numbers.insert_one({"_id": asked["value"]})
              except PyMongoError as error:
                  # Only this code says that the insert was not begun.
                  is_refused = isinstance(error, NotMasterError) and error.details.get("code") == 10107
                  answer = {"type": "fail" if is_refused else "info", "error": str(error)[:80]}
              print(json.dumps(answer), flush=True)
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: mongo}
  spec:
    serviceName: mongo
    replicas: 3
    podManagementPolicy: Parallel
    selector: {matchLabels: {app: mongo}}
    template:
      metadata: {labels: {app: mongo}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - name: mongod
          image: mongo:8
          command: [mongod, --replSet=rs, --bind_ip_all, --dbpath=/data, --oplogSize=50, --wiredTigerCacheSizeGB=0.25,
                    --quiet, --setParameter=diagnosticDataCollectionEnabled=false]
          readinessProbe: {tcpSocket: {port: 27017}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /data}, {name: client, mountPath: /client}]
        volumes: [{name: client, configMap: {name: client}}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Gi}}}
setup:
- {do: exec mongo-0 -- /usr/bin/python3 /client/client.py start, retry: 60s}
- {do: exec mongo-0 -- /usr/bin/python3 /client/client.py steady, retry: 90s}
pick:
  primary: {pod: {selector: app=mongo, where: /usr/bin/python3 /client/client.py primary}}
load:
- {name: writes, model: set, in: pods -l app=mongo, every: 200ms, timeout: 5s, run: /usr/bin/python3 /client/client.py}
steps:
- {at: 4s, do: "fault partition pod/{primary}"}
# An election begins after 10 s. If its vote is split, the next one ends 10 s later.
- {after: 30s, do: "fault heal pod/{primary}"}
- {do: "exec {primary} -- /usr/bin/python3 /client/client.py steady", retry: 90s}
expect:
- {always: writes, is: acknowledged-kept}
rest: 3s
