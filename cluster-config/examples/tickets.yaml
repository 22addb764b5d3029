# A pod that sells numbered tickets, four a second, and writes each one to a file in its volume. Where two of its processes
# run at once, every ticket is sold twice: the demonstration in README.md. A second container serves the file by HTTP.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tickets
spec:
  serviceName: tickets
  replicas: 1
  selector:
    matchLabels:
      app: tickets
  template:
    metadata:
      labels:
        app: tickets
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: seller
        image: busybox
        workingDir: /data
        command:
        - sh
        - -c
        - |
          touch sold
          number=$(tail -n 1 sold | cut -d ' ' -f 2)
          while number=$((number + 1)); do
            echo "ticket $number sold by $NODE_NAME" >> sold
            sleep 0.25
          done
        volumeMounts:
        - name: data
          mountPath: /data
      - name: web
        image: holdfast/httpd
        args: [--root, $(HOLDFAST_MOUNT_DATA), --port, "8080"]
        ports:
        - containerPort: 8080
        readinessProbe:
          httpGet: {path: /sold, port: 8080}
        volumeMounts:
        - name: data
          mountPath: /data
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      storageClassName: standard
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 16Mi
