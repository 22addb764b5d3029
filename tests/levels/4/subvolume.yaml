# make.sh puts the name of a subvolume group in the place of GROUP.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: GROUP}
provisioner: cephfs.holdfast.dev
parameters: {subvolumeGroup: GROUP}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: GROUP}
spec:
  storageClassName: GROUP
  accessModes: [ReadWriteMany]
  capacity: {storage: 16Mi}
  csi: {driver: cephfs.holdfast.dev, volumeHandle: archive}
