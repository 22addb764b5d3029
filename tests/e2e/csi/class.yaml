apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: csi-fs-sc}
provisioner: mock.csi.example.com
allowVolumeExpansion: true
mountOptions: [noatime, cache=none]
parameters:
  pool: fast/a b
  csi.storage.k8s.io/fstype: tmpfs
  csi.storage.k8s.io/node-stage-secret-name: stage
  csi.storage.k8s.io/node-stage-secret-namespace: kube-system
  csi.storage.k8s.io/node-publish-secret-name: publish
  csi.storage.k8s.io/node-publish-secret-namespace: kube-system
  csi.storage.k8s.io/node-expand-secret-name: expand
  csi.storage.k8s.io/node-expand-secret-namespace: kube-system
