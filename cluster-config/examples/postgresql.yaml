# Needs `holdfast up --host-programs`, and PostgreSQL on this machine.
# A PostgreSQL that is written to, and two standbys that begin as copies of it and stream from it by its name.
apiVersion: v1
kind: Service
metadata:
  name: postgresql
  labels:
    app: postgresql
spec:
  clusterIP: None
  selector:
    app: postgresql
  ports:
  - name: postgresql
    port: 5432
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: postgresql
spec:
  serviceName: postgresql
  replicas: 3
  selector:
    matchLabels:
      app: postgresql
  template:
    metadata:
      labels:
        app: postgresql
    spec:
      terminationGracePeriodSeconds: 30
      containers:
      - name: postgresql
        image: postgres:15
        command:
        - bash
        - -ec
        - |
          PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
          cd /var/lib/postgresql
          # Whoever is force-deleted on a machine that is cut off may still write: its successor waits for this lock.
          exec 9>lock
          flock 9
          # PostgreSQL refuses to be root, which the first user of a sandbox is: it gets a user of its own.
          as_nobody="unshare --user --map-user=65534 --map-group=65534"
          if [ ! -e data/ready ]; then
            rm -rf data
            if [ "$POD_NAME" = postgresql-0 ]; then
              $as_nobody initdb --pgdata=data --username=postgres --auth=trust --no-sync
              echo "host all,replication postgres 127.0.0.0/8 trust" >> data/pg_hba.conf
            else
              $as_nobody pg_basebackup --host=postgresql-0.postgresql --username=postgres --pgdata=data \
                --write-recovery-conf --checkpoint=fast --no-sync
            fi
            # Once, when all files are there.
            sync --file-system data
            touch data/ready
          fi
          # With the lock, what a predecessor left to say that it runs is not true.
          rm -f data/postmaster.pid
          # Each pod listens only on its own address, so this works with --network=host, too.
          # Without wal_keep_size, the copy for a new standby removes the log that a slow standby still needs.
          $as_nobody postgres -D data -c listen_addresses="$POD_IP" -c unix_socket_directories= \
            -c shared_buffers=16MB -c dynamic_shared_memory_type=mmap -c wal_keep_size=128MB &
          # Asked to stop, it does not wait for its clients.
          trap 'kill -INT $!' TERM
          wait $! || wait $!
        ports:
        - name: postgresql
          containerPort: 5432
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - pg_isready --quiet --host="$POD_IP" --username=postgres
          periodSeconds: 1
          timeoutSeconds: 5
        volumeMounts:
        - name: data
          mountPath: /var/lib/postgresql
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 512Mi
