# Needs `holdfast up --host-programs`, and etcd on this machine.
# Three members of etcd that find each other by their names, and keep their data whatever happens to their pods.
# Names are there before their pods are ready: the members are ready only once they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: etcd
  labels:
    app: etcd
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: etcd
  ports:
  - name: client
    port: 2379
  - name: peer
    port: 2380
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  serviceName: etcd
  replicas: 3
  # The first member waits for a majority: one after another would never begin.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: etcd
  template:
    metadata:
      labels:
        app: etcd
    spec:
      containers:
      - name: etcd
        image: quay.io/coreos/etcd:v3.4.23
        command:
        - etcd
        args:
        - --name=$(POD_NAME)
        - --data-dir=/var/lib/etcd/data
        # Each pod listens only on its own address, so this works with --network=host, too.
        - --listen-client-urls=http://$(POD_IP):2379
        - --listen-peer-urls=http://$(POD_IP):2380
        - --advertise-client-urls=http://$(POD_NAME).etcd.default.svc.cluster.local:2379
        - --initial-advertise-peer-urls=http://$(POD_NAME).etcd.default.svc.cluster.local:2380
        - --initial-cluster=etcd-0=http://etcd-0.etcd.default.svc.cluster.local:2380,etcd-1=http://etcd-1.etcd.default.svc.cluster.local:2380,etcd-2=http://etcd-2.etcd.default.svc.cluster.local:2380
        - --initial-cluster-state=new
        ports:
        - name: client
          containerPort: 2379
        - name: peer
          containerPort: 2380
        readinessProbe:
          # It is well once the members have a leader.
          httpGet:
            path: /health
            port: 2379
          periodSeconds: 1
        volumeMounts:
        - name: data
          mountPath: /var/lib/etcd
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 1Gi
