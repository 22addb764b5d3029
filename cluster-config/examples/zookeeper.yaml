# Needs `holdfast up --host-programs`, and ZooKeeper on this machine.
# An ensemble of three ZooKeepers that vote under the numbers of their pods, and find each other by their names.
# Names are there before their pods are ready: the members are ready only once they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: zookeeper
  labels:
    app: zookeeper
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: zookeeper
  ports:
  - name: client
    port: 2181
  - name: peer
    port: 2888
  - name: election
    port: 3888
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zookeeper
spec:
  serviceName: zookeeper
  replicas: 3
  # The first member waits for a majority: one after another would never begin.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: zookeeper
  template:
    metadata:
      labels:
        app: zookeeper
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: zookeeper
        image: zookeeper:3.8
        command:
        - bash
        - -ec
        - |
          # Whoever is force-deleted on a machine that is cut off may still write: its successor waits for this lock.
          exec 9>/var/lib/zookeeper/lock
          flock 9
          mkdir -p /var/lib/zookeeper/data
          # Numbers begin at 1.
          echo $((${POD_NAME##*-} + 1)) > /var/lib/zookeeper/data/myid
          # Each pod listens only on its own address, so this works with --network=host, too.
          {
            echo tickTime=500
            echo initLimit=20
            echo syncLimit=10
            echo dataDir=/var/lib/zookeeper/data
            echo clientPortAddress=$POD_IP
            echo clientPort=2181
            echo admin.enableServer=false
            echo 4lw.commands.whitelist=srvr
            for member in 0 1 2; do
              name=zookeeper-$member.zookeeper.default.svc.cluster.local
              [ $member != ${POD_NAME##*-} ] || name=$POD_IP
              echo server.$((member + 1))=$name:2888:3888
            done
          } > /tmp/zoo.cfg
          exec java -Xmx96m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dzookeeper.jmx.log4j.disable=true \
            -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.quorum.QuorumPeerMain /tmp/zoo.cfg
        ports:
        - name: client
          containerPort: 2181
        readinessProbe:
          # It serves once it leads or follows.
          exec:
            command:
            - bash
            - -c
            - exec 3<>/dev/tcp/$POD_IP/2181 && echo srvr >&3 && grep -q Mode <&3
          periodSeconds: 1
        volumeMounts:
        - name: data
          mountPath: /var/lib/zookeeper
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 512Mi
