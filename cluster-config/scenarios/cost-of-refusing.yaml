about: >
  The node of a ticket seller is cut off, and four policies decide about its pod. Refusing costs time, a timeout sells tickets
  twice, and fencing does neither.
cluster: {servers: 1, nodes: 2, storage-class: '{volume}'}
with: {policy: refuse, volume: standard, cut: 20s}
policy: '{policy}'
sweep:
- {policy: [refuse, force-delete after 3s, power-off after 3s]}
- {policy: force-delete after 3s, volume: fuse}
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
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
load:
- name: sales
  model: set
  in: pods -l app=tickets
  # The seller is a long-running program. It counts the tickets once, and writes the buyer of each further one to a file.
  run: |
    sh -ec '
    mkdir -p /data/sold
    cd /data/sold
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
- {at: 1s, do: 'fault partition node of pod/tickets-0 --for {cut}'}
expect:
- {always: sales, is: acknowledged-kept}
rest: 2s
