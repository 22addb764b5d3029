# How Kubernetes treats the pods of a silent node, for `holdfast experiment compare`.
# A node is unreachable after 50 s (`--node-monitor-grace-period`; 40 s before version 1.32), and its pods are evicted 300 s later
# (`--default-unreachable-toleration-seconds`).
- name: Kubernetes, StatefulSet
  lostAfter: 350s
  replace: false
  source: https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/
- name: Kubernetes, Deployment
  lostAfter: 350s
  replace: true
  source: https://kubernetes.io/docs/concepts/scheduling-eviction/taint-and-toleration/
