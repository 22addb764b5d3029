# The image catalogue: which command of the node takes the place of an image that is not loaded. By default, only holdfast/* and
# the images of `builtIn` have one. With --host-programs, every entry counts for all that it matches. A node that pulls uses only the
# entries for holdfast/*.
#
# builtIn      published images: their `names`, and regular expressions for their `tags` and for `variants`, the endings that a tag
#              may have. No tag means `latest`. A reference with a digest is never built in.
# match        patterns, `*` for anything; tried against the reference as written (docker.io/library/nginx:1.27) and without
#              its tag, digest, and `docker.io/` or `library/` (nginx). The first entry that matches is taken.
# entrypoints  words by which manifests call the image's own program: `command: [redis-server, --appendonly, "yes"]` is
#              answered by the entry, with the args that follow. Any other command runs as written on the host.
# defaultArgs  what the image gives its program, and the entry does anyway: `nginx -g "daemon off;"`
# workingDir   where things start in the image, unless the container says; the pod's root without it
# run          candidates, the first usable one is taken:
#   - host: nginx            a program of the host, by path or looked up in PATH; usable when it is there
#     whenMounted: [...]     usable only if a volume is mounted at one of these paths; `*` for anything
#     unlessMounted: [...]   not usable then
#     args: [...]            its arguments; "${ARGS}" is where the container's own go. Without it they are not used, and an
#                            entrypoint with others than the default ones runs as written on the host
#     files: {name: text}    written to ${RUN_DIR} before the start; a line with ${MOUNTED} is there for each path that is
#                            mounted, of those that were asked for
#   - builtin: httpd         a workload of the holdfast binary itself: httpd, pause or writer
#   - hostCommand: true      nothing but the container's own command and args; `args` is what runs when it has none
#
# Beside `images`, `standIn: ["*"]` lists patterns of images for which a stand-in runs if no entry has a program for them.
#
# In args and files: ${RUN_DIR} a directory of this container, ${ROOT} the pod's root (mount paths are below it), ${POD_IP},
# ${LISTEN_IP} 0.0.0.0 in a pod with a network of its own, and else its address,
# ${PORT_<n>} the port n, or n + 8000 where ports below 1024 are not permitted.
images:
  - match: [nginx, nginx-slim, "*/nginx", "*/nginx-slim", "*/nginx-unprivileged"]
    builtIn:
      - names: [nginx]
        tags:
          - latest|stable|mainline|perl|otel|alpine(3\.\d\d)?|buster|bullseye|bookworm|trixie|1
          - 1\.(8|[12][02468]|30)(\.[0-4])?
          - 1\.(7|9|1[13579])(\.(\d|1[0-5]))?
          - 1\.(2[13579]|31)(\.\d)?
        variants: (-alpine(3\.\d\d)?|-buster|-bullseye|-bookworm|-trixie)?(-slim|-perl|-otel)?
      - names: [nginx-slim, registry.k8s.io/nginx-slim, k8s.gcr.io/nginx-slim, gcr.io/google_containers/nginx-slim]
        tags: [latest, '0\.([1-9]|1\d|2[0-7])']
    entrypoints: [nginx, nginx-debug, /docker-entrypoint.sh]
    defaultArgs: [-g, "daemon off;"]
    run:
      - host: nginx
        whenMounted: [/etc/nginx, /etc/nginx/nginx.conf]
        args: [-c, "${ROOT}/etc/nginx/nginx.conf", -e, stderr, -g, "daemon off; master_process off;"]
      - host: nginx
        whenMounted: [/etc/nginx/conf.d]
        args: &args [-c, "${RUN_DIR}/nginx.conf", -e, stderr]
        files:
          servers.conf: |
            include ${ROOT}/etc/nginx/conf.d/*.conf;
          nginx.conf: &settings |
            # The pod's files need not be readable for anybody but the user that runs the agent.
            user root;
            daemon off;
            # A worker could not change its user in a user namespace, and would end.
            master_process off;
            pid ${RUN_DIR}/nginx.pid;
            error_log stderr;
            events { worker_connections 512; }
            http {
              access_log /dev/stdout;
              client_body_temp_path ${RUN_DIR}/body;
              proxy_temp_path ${RUN_DIR}/proxy;
              fastcgi_temp_path ${RUN_DIR}/fastcgi;
              uwsgi_temp_path ${RUN_DIR}/uwsgi;
              scgi_temp_path ${RUN_DIR}/scgi;
              default_type application/octet-stream;
              types {
                text/html html htm; text/css css; text/plain txt; application/javascript js; application/json json;
                image/png png; image/jpeg jpg jpeg; image/svg+xml svg;
              }
              include ${RUN_DIR}/servers.conf;
            }
      - host: nginx
        whenMounted: ["/etc/nginx/conf.d/*"]
        args: *args
        files:
          nginx.conf: *settings
          servers.conf: |
            include ${ROOT}${MOUNTED};
      - host: nginx
        args: *args
        files:
          nginx.conf: *settings
          servers.conf: |
            server {
              listen ${LISTEN_IP}:${PORT_80};
              root ${ROOT}/usr/share/nginx/html;
              index index.html;
              # A new volume has no page yet: its list of files is shown, as by the built-in file server.
              autoindex on;
            }
      - builtin: httpd
        unlessMounted: ["/etc/nginx*"]

  - match: [holdfast/httpd]
    run:
      - builtin: httpd
        args: ["${ARGS}"]

  - match: [httpd, "*/httpd"]
    builtIn:
      - names: [httpd]
        tags: [latest, 'alpine(3\.\d\d)?|buster|bullseye|bookworm|trixie', '2', '2\.[24](\.[1-6]\d)?']
        variants: -alpine(3\.\d\d)?|-buster|-bullseye|-bookworm|-trixie
    entrypoints: [httpd-foreground]
    run:
      - builtin: httpd
        unlessMounted: ["/usr/local/apache2/conf*"]
        args: [--root, "${ROOT}/usr/local/apache2/htdocs"]

  - match: [holdfast/pause, pause, "*/pause"]
    builtIn:
      - names: [pause, registry.k8s.io/pause, k8s.gcr.io/pause, gcr.io/google_containers/pause]
        tags: [latest, '[12]\.0', '3\.(\d|10)', '3\.(4|10)\.1']
    entrypoints: [/pause]
    run:
      - builtin: pause

  - match: [holdfast/writer]
    run:
      - builtin: writer
        args: ["${ARGS}"]

  - match: [redis, "*/redis", valkey, "*/valkey"]
    entrypoints: [redis-server, valkey-server, docker-entrypoint.sh]
    workingDir: /data
    run:
      # A config file can only be the first argument. Who may connect is left to the pod's network, as in the image.
      - host: redis-server
        args: &redis ["${ARGS}", --bind, "${LISTEN_IP}", --protected-mode, "no"]
      - host: valkey-server
        args: *redis

  - match: [etcd, "*/etcd"]
    entrypoints: [etcd, /usr/local/bin/etcd]
    run:
      - host: etcd
        args: ["${ARGS}"]

  - match: [memcached, "*/memcached"]
    entrypoints: [memcached]
    run:
      - host: memcached
        # Root is refused unless it is named.
        args: [--user, root, --listen, "${LISTEN_IP}", "${ARGS}"]

  # Images that are a userland rather than a program: what the manifest says runs on the host.
  - match: [busybox, alpine, debian, ubuntu, fedora, bash, python, node, ruby, perl, "*/busybox", "*/alpine", "*/debian", "*/ubuntu", "*/ubi*"]
    builtIn:
      - names: [busybox, registry.k8s.io/busybox, k8s.gcr.io/busybox, gcr.io/google_containers/busybox]
        tags: [latest|stable|unstable|glibc|musl|uclibc, '1', '1\.(2[1-9]|3[0-8])(\.[0-4])?']
        variants: -glibc|-musl|-uclibc
    run:
      - hostCommand: true
        args: [sh]
