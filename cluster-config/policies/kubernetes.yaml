# How Kubernetes treats the pods of a silent node, for `holdfast compare`.
# A node is NotReady after 40 s (50 s from version 1.32 on), and its pods are evicted 300 s later.
- name: Kubernetes, StatefulSet
  lostAfter: 340s
  replace: false
  source: https://kubernetes.io/docs/tasks/run-application/force-delete-stateful-set-pod/
- name: Kubernetes, Deployment
  lostAfter: 340s
  replace: true
  source: https://kubernetes.io/docs/concepts/scheduling-eviction/taint-and-toleration/
