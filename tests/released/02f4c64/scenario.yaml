# The scenario of the kept run. Later programs must accept this file, too.
about: Clients write to a pod while its node is cut off. Nothing that was acknowledged is lost.
cluster: {servers: 1, nodes: 2, runtime: process, network: host}
needs: {kubectl: kubernetes-client}
apply:
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: notes}
  spec:
    serviceName: notes
    selector: {matchLabels: {app: notes}}
    template:
      metadata: {labels: {app: notes}}
      spec:
        terminationGracePeriodSeconds: 1
        containers: [{name: main, image: busybox, command: [sleep, "100000"], volumeMounts: [{name: data, mountPath: /data}]}]
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 16Mi}}}
setup:
- {do: [exec, notes-0, --, sh, -c, 'cd $HOLDFAST_MOUNT_DATA && touch values key-1']}
- {do: kubectl create deployment front --image=busybox -- sleep 100000}
- {do: kubectl get deployment front, prints: 1/1, retry: 60s, timeout: 20s}
pick:
  writer: {pod: {selector: app=notes, namespace: default, container: main, where: 'test -e $HOLDFAST_MOUNT_DATA/values'}}
  victim: node of pod/{writer}
load:
- name: values
  model: set
  in: pods -l app=notes
  every: 500ms
  add: echo $VALUE >>$HOLDFAST_MOUNT_DATA/values
  read: cat $HOLDFAST_MOUNT_DATA/values
- name: keys
  model: register
  in: pods -l app=notes -n default -c main
  every: 200ms
  keys: 1
  read: cat $HOLDFAST_MOUNT_DATA/key-$KEY
  write: echo $VALUE >$HOLDFAST_MOUNT_DATA/key-$KEY
  cas: cd $HOLDFAST_MOUNT_DATA && [ "$(cat key-$KEY)" = $OLD ] || exit 3; echo $VALUE >key-$KEY
  failsWith: [3]
steps:
- {at: 1s, name: cut, do: "fault partition {victim}"}
- {when: wait --for=condition=Held pod/notes-0, name: seen, do: kubectl get pod notes-0, prints: Held}
- {do: "fault heal {victim}"}
expect:
- {about: The pod is held., after: cut, by: 30s, that: wait --for=condition=Held pod/notes-0}
- {succeeds: seen}
- {never: two-at-once}
- {always: values, is: acknowledged-kept}
- {always: keys, is: linearizable}
rest: 1s
seed: 7
