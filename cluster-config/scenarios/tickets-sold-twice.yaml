about: >
  A ticket seller is force-deleted while it is cut off, on a volume of the class `{class}`. On a plain directory, two sellers
  give the same tickets to different buyers. With `--with class=loop`, which needs root, the volume refuses the old one.
cluster: {servers: 1, nodes: 2}
with: {class: standard}
apply:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: tickets}
  spec:
    serviceName: tickets
    selector: {matchLabels: {app: tickets}}
    template:
      metadata: {labels: {app: tickets}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - name: seller
          image: busybox
          command: [sh, -c, 'exec sleep 86400']
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: '{class}', accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
load:
- name: sales
  model: set
  in: pods -l app=tickets
  # The seller is a lasting program. It counts the tickets once, and writes the buyer of each further one to a file.
  run: |
    sh -ec '
    mkdir -p /data/sold && cd /data/sold
    ticket=$(ls | wc -l)
    while read -r request; do
      case $request in
      *add*)
        ticket=$((ticket + 1))
        echo "$request" | tr -cd "0-9\n" >$ticket
        sync $ticket .
        echo "{\"type\": \"ok\"}" ;;
      *)
        buyers=$(cat *)
        echo "{\"type\": \"ok\", \"value\": [$(echo $buyers | tr " " ,)]}" ;;
      esac
    done'
steps:
- {at: 1s, do: fault partition node of pod/tickets-0}
- {when: wait --for=condition=Held pod/tickets-0, do: delete pod tickets-0 --force --grace-period=0}
- {when: wait --for=condition=Ready pod/tickets-0, do: get pods -o wide}
- {after: 4s, do: fault clear}
expect:
- {always: sales, is: acknowledged-kept}
rest: 2s
