# An nginx that files are put to, and two mirrors that keep a copy of each file that they were once asked for.
# The mirrors reach it by a service of this one pod: nginx looks names up only when it starts, and a service's address stays.
apiVersion: v1
kind: Service
metadata:
  name: nginx
  labels:
    app: nginx
spec:
  clusterIP: None
  selector:
    app: nginx
  ports:
  - name: http
    port: 8080
---
apiVersion: v1
kind: Service
metadata:
  name: nginx-origin
  labels:
    app: nginx
spec:
  selector:
    statefulset.kubernetes.io/pod-name: nginx-0
  ports:
  - name: http
    port: 8080
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nginx
spec:
  serviceName: nginx
  replicas: 3
  selector:
    matchLabels:
      app: nginx
  template:
    metadata:
      labels:
        app: nginx
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: nginx
        image: nginx:1.22
        command:
        - sh
        - -ec
        - |
          if [ "$POD_NAME" = nginx-0 ]; then
            location='location / { dav_methods PUT; }'
          else
            location='
              location / { try_files $uri @origin; }
              location @origin { proxy_pass http://nginx-origin:8080; proxy_store on; }'
          fi
          # Files are written here first, and moved to their places when they are whole.
          mkdir -p /srv/files/new
          # Each pod listens only on its own address, so this works with --network=host, too.
          cat > /tmp/nginx.conf <<END
          user root;
          daemon off;
          master_process off;
          pid /tmp/nginx.pid;
          error_log stderr;
          events {}
          http {
            access_log /dev/stdout;
            client_body_temp_path /srv/files/new;
            proxy_temp_path /srv/files/new;
            fastcgi_temp_path /tmp/fastcgi;
            uwsgi_temp_path /tmp/uwsgi;
            scgi_temp_path /tmp/scgi;
            server {
              listen $POD_IP:8080;
              root /srv/files;
              location = /healthz { return 204; }
              $location
            }
          }
          END
          exec nginx -e stderr -c /tmp/nginx.conf
        ports:
        - name: http
          containerPort: 8080
        readinessProbe:
          httpGet:
            path: /healthz
            port: 8080
          periodSeconds: 1
        volumeMounts:
        - name: files
          mountPath: /srv/files
  volumeClaimTemplates:
  - metadata:
      name: files
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 64Mi
