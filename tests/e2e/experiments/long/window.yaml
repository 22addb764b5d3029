about: >
  A store of three pods with a bug that only a well-timed crash shows. Each pod syncs the values of its clients to its journal,
  and a read collects them from all pods. One to three seconds after a silent peer has returned, a pod compacts its journal in
  place. A crash within a second of the line "compacting the journal" loses that pod's values. No single fault loses any.
  With `--with mended=yes` the pod writes a new file and renames it.
needs: {python3: python3, bash: bash}
cluster: {servers: 1, nodes: 3}
with: {mended: "no"}
apply:
- apiVersion: v1
  kind: Service
  metadata: {name: store}
  spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: store}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: store}
  data:
    store.py: |
      import json, os, random, re, signal, socket, threading, time

      PORT = 7000
      PEERS = [name for name in ("store-0", "store-1", "store-2") if name != socket.gethostname()]
      JOURNAL = "/data/journal"
      COMPACTED = JOURNAL + ".new" if os.environ["MENDED"] == "yes" else JOURNAL
      SILENCE_SECONDS = 2
      COMPACTION_SECONDS = 0.95

      values = set()
      journal_lock = threading.Lock()
      peer_returned = threading.Event()

      def log(line):
          os.write(1, (line + "\n").encode())

      def spawn(function, *arguments):
          threading.Thread(target=function, args=arguments, daemon=True).start()

      def sync(path):
          descriptor = os.open(path, os.O_RDONLY)
          try:
              os.fsync(descriptor)
          finally:
              os.close(descriptor)

      def append(path, numbers):
          # The brackets tell a whole record from a torn one.
          with open(path, "a") as file:
              file.writelines("<%d>" % number for number in numbers)
          sync(path)

      def compact():
          log("compacting the journal (%d records)" % len(values))
          open(COMPACTED, "w").close()
          time.sleep(COMPACTION_SECONDS)
          append(COMPACTED, sorted(values))
          os.replace(COMPACTED, JOURNAL)
          sync("/data")

      def maintain():
          while peer_returned.wait():
              log("refreshing the list of members")
              time.sleep(random.uniform(1, 3))
              peer_returned.clear()
              with journal_lock:
                  while True:
                      try:
                          compact()
                          break
                      except OSError as error:
                          log("disk error: %s" % error)
                          time.sleep(1)
              log("maintenance is done")

      def call(peer, operation):
          with socket.create_connection((peer + ".store", PORT), timeout=1) as connection:
              connection.sendall(b"%s\n" % json.dumps(dict(f=operation)).encode())
              return json.loads(connection.makefile().readline())["value"]

      def monitor(peer):
          seen_at = None
          failures = 0
          is_silent = False
          while True:
              try:
                  call(peer, "heartbeat")
              except (OSError, ValueError):
                  failures += 1
                  if seen_at and not is_silent and failures > 1 and time.monotonic() - seen_at > SILENCE_SECONDS:
                      is_silent = True
                      log("no heartbeat from " + peer)
              else:
                  if is_silent:
                      log(peer + " has returned")
                      threading.Timer(random.uniform(0.2, 4), log, ["the link to %s is stable" % peer]).start()
                      peer_returned.set()
                  seen_at = time.monotonic()
                  failures = 0
                  is_silent = False
              time.sleep(0.5)

      def execute(request):
          if request["f"] == "add":
              with journal_lock:
                  append(JOURNAL, [request["value"]])
                  values.add(request["value"])
          elif request["f"] == "local":
              return list(values)
          elif request["f"] == "read":
              return sorted(values.union(*[call(peer, "local") for peer in PEERS]))

      def serve(connection):
          with connection:
              try:
                  for line in connection.makefile():
                      try:
                          response = dict(type="ok", value=execute(json.loads(line)))
                      except (OSError, ValueError) as error:
                          response = dict(type="info", error=str(error))
                      connection.sendall(b"%s\n" % json.dumps(response).encode())
              except OSError:
                  log("a connection broke")

      def accept(listener):
          while True:
              spawn(serve, listener.accept()[0])

      signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
      append(JOURNAL, [])
      sync("/data")
      with open(JOURNAL) as journal:
          values.update(int(number) for number in re.findall(r"<(\d+)>", journal.read()))
      spawn(accept, socket.create_server(("", PORT)))
      spawn(maintain)
      for peer in PEERS:
          spawn(monitor, peer)
      log("serving %d records" % len(values))

      # An orderly stop waits for the compaction, so a deletion or a rollout loses nothing.
      signal.sigwait([signal.SIGTERM])
      with journal_lock:
          os._exit(0)
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: store}
  spec:
    serviceName: store
    replicas: 3
    podManagementPolicy: Parallel
    selector: {matchLabels: {app: store}}
    template:
      metadata: {labels: {app: store}}
      spec:
        containers:
        - name: store
          image: python:3
          command: [/usr/bin/python3, -IS, /program/store.py]
          env: [{name: MENDED, value: "{mended}"}]
          readinessProbe: {tcpSocket: {port: 7000}, periodSeconds: 1}
          volumeMounts: [{name: data, mountPath: /data}, {name: program, mountPath: /program}]
        volumes: [{name: program, configMap: {name: store}}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
load:
- name: values
  model: set
  in: pods -l app=store
  every: 200ms
  timeout: 3s
  run: >-
    bash -c 'exec 5<>/dev/tcp/127.0.0.1/7000 &&
    while read -r request && echo "$request" >&5 && read -r -u 5 response; do echo "$response"; done'
rest: 2s
