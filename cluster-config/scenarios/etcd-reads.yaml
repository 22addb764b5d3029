about: >
  The primary of etcd is cut off, while clients read with `--consistency={consistency}`. With `s`, a member answers from its own
  data, which is stale. With `--with consistency=l`, it asks a majority first, and all operations are linearizable.
needs: {etcd: etcd-server, etcdctl: etcd-client}
cluster: {servers: 1, nodes: 3}
with: {consistency: s}
apply: ['example:etcd']
pick:
  primary: {pod: {selector: app=etcd, where: 'etcdctl --endpoints=$POD_IP:2379 endpoint status | cut -d , -f 5 | grep -q true'}}
load:
- name: keys
  model: register
  in: pods -l app=etcd
  keys: 2
  every: 150ms
  timeout: 2s
  read: etcdctl --endpoints=$POD_IP:2379 get --consistency={consistency} --print-value-only key-$KEY
  write: etcdctl --endpoints=$POD_IP:2379 put key-$KEY $VALUE
  cas: |
    said=$(printf 'value("%s") = "%s"\n\nput %s %s\n\n\n' key-$KEY $OLD key-$KEY $VALUE | etcdctl --endpoints=$POD_IP:2379 txn)
    case $said in SUCCESS*) ;; FAILURE*) exit 3 ;; *) exit 1 ;; esac
  failsWith: [3]
  clients: 2
steps:
- {at: 2s, do: "fault partition pod/{primary} --for 14s"}
expect:
- {always: keys, is: linearizable}
rest: 3s
