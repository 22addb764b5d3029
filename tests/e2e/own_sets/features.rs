//! Features that containers expect of their node.

use super::*;
use crate::free_port::free_port;
use crate::harness::{SMALL, SMALL_WITHOUT_HOLDS};
use crate::pod_networks::{PEER, peer, peer_here};
use time_limit::CommandInTime as _;

const FILES: &str = r#"      shareProcessNamespace: true
      hostAliases: [{ip: 192.0.2.9, hostnames: [old.example]}]
      initContainers:
      - name: tune
        image: busybox
        securityContext: {privileged: true}
        command: [sh, -c, "echo 1234567 > /proc/sys/vm/max_map_count && cat /proc/sys/vm/max_map_count >> /node/starts"]
        volumeMounts: [{name: node, mountPath: /node}]
      containers:
      - name: main
        image: pause
        env: [{name: ME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        securityContext: {capabilities: {drop: [ALL], add: [NET_BIND_SERVICE, SYS_MODULE]}}
        volumeMounts:
        - {name: node, mountPath: /node}
        - {name: node, mountPath: /own, subPathExpr: of-$(ME)}
        - {name: all, mountPath: /all}
      - {name: other, image: busybox, command: [sh, -c, "(sleep 98765 &); exec sleep 98764"]}
      volumes:
      - {name: node, hostPath: {path: /var/lib/holdfast-test-of-host-paths}}
      - name: all
        projected:
          sources:
          - {serviceAccountToken: {path: token}}
          - {configMap: {name: settings}}
          - {downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {mode: fast}}
"#;

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn containers_have_host_paths_projected_files_and_shared_processes() {
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        apply(cluster, &set("db", 1, FILES));
        cluster.wait_ready(&["db-0"]);
        let script = "touch /own/file; cat /all/mode /all/name; ls /node/of-db-0; getent hosts old.example | cut -d' ' -f1; grep CapBnd /proc/self/status";
        assert_eq!(sh(cluster, "db-0", script), "fastdb-0file\n192.0.2.9\nCapBnd:\t0000000000000400");
        assert_ne!(sh(cluster, "db-0", "cat /proc/sys/vm/max_map_count"), "1234567");

        let sleepers = |number: u32| {
            sh(cluster, "db-0", &format!("grep -la 'sleep.[9]876{number}.$' /proc/[0-9]*/cmdline | cut -d/ -f3"))
        };
        cluster.wait("the processes of the other container are seen", || {
            [4, 5].iter().all(|one| sleepers(*one).lines().count() == 1)
        });
        let (first, orphan) = (sleepers(4), sleepers(5));
        ok(cluster, "fault restart n1");
        cluster.wait("the new agent is there", || cluster.run(&["exec", "db-0", "--", "kill", &first]).code == Some(0));
        cluster.wait("its other process ends with it, and a new one starts", || {
            let found = sleepers(5);
            found.lines().count() == 1 && found != orphan
        });

        replace(cluster, "db-0");
        assert_eq!(sh(cluster, "db-0", "cat /node/starts"), "1234567\n1234567");
        assert!(!std::path::Path::new("/var/lib/holdfast-test-of-host-paths").exists());
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn host_ports_node_ports_and_the_network_of_the_node_lead_to_pods() {
    as_user_and_root(&["--servers=1", "--nodes=2"], |cluster| {
        let (port, command) = (free_port(), serde_json::json!([PYTHON, "-Sc", PEER, "serve"]));
        let pod = |ports: &str| {
            format!("      containers: [{{name: peer, image: python, command: {command}, ports: [{ports}]}}]\n")
        };
        let service = "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, selector: {statefulset.kubernetes.io/pod-name: web-1}, ports: [{port: 81, targetPort: 80}]}}";
        apply(cluster, &(set("web", 3, &pod(&format!("{{containerPort: 80, hostPort: {port}}}"))) + service));
        cluster.wait_ready(&["web-0", "web-1"]);
        cluster.wait("the third pod finds no node", || {
            cluster.run(&["why", "pod/web-2"]).stdout.contains("same host port")
        });
        let text =
            |object: &str, path: &str| ok(cluster, &format!("get {object} -o jsonpath={{{path}}}")).trim().to_owned();
        let (node, node_port) = (text("pod/web-1", ".status.hostIP"), text("svc/web", ".spec.ports[0].nodePort"));
        for to in [format!("{node} {port}"), format!("{node} {node_port}")] {
            cluster.wait(&to, || {
                peer(cluster, "web-0", &format!("ask {to}")) == "web-1" && peer_here(&format!("ask {to}")) == "web-1"
            });
        }
        cluster.wait("localhost has the host port", || peer_here(&format!("ask 127.0.0.1 {port}")).starts_with("web-"));
        assert!(
            apply(cluster, service).ends_with("unchanged\n")
                && ok(cluster, "get svc").contains(&format!("81:{node_port}/TCP"))
        );

        apply(cluster, &set("host", 2, &format!("      hostNetwork: true\n{}", pod("{containerPort: 80}"))));
        cluster.wait_ready(&["host-0", "host-1"]);
        for (pod, path) in [("host-0", ".status.hostIP"), ("host-1", ".status.hostIP"), ("host-1", ".status.podIP")] {
            let ask = format!("ask {}", text(&format!("pod/{pod}"), path));
            cluster.wait(&ask, || peer(cluster, "web-0", &ask) == pod);
        }
        let ask = format!("ask {} 80 1", text("pod/host-1", ".status.podIP"));
        ok(cluster, "delete sts host");
        cluster.wait("the node gives the address back", || peer(cluster, "web-0", &ask) == "No route to host");
    });
}

const TLS_SERVER: &str = "import http.server, os, ssl, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.headers['X-Probe'] == 'yes' else 403)
        self.end_headers()
server = http.server.HTTPServer((os.environ['POD_IP'], 8443), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.maximum_version = ssl.TLSVersion.TLSv1_2
context.load_cert_chain(os.environ['HOLDFAST_MOUNT_TLS'] + '/tls.crt', os.environ['HOLDFAST_MOUNT_TLS'] + '/tls.key')
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()";

#[test]
#[ignore = "needs python3 and openssl"]
fn probes_use_https() {
    needs::python();
    needs::program("openssl");
    let cluster = Cluster::up_with(&SMALL);
    let words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout key -out cert";
    let made = Command::new("openssl").args(words.split(' ')).current_dir(cluster.working_dir()).output_in_time();
    assert!(made.expect("openssl starts").status.success());
    ok(&cluster, "create secret tls tls --cert=cert --key=key");
    let probe = "{httpGet: {port: 8443, scheme: HTTPS, httpHeaders: [{name: X-Probe, value: 'yes'}]}, periodSeconds: 1, timeoutSeconds: 20}";
    let command = serde_json::json!([PYTHON, "-c", TLS_SERVER]);
    let pod = format!(
        "      containers: [{{name: main, image: python, command: {command}, readinessProbe: {probe}, volumeMounts: [{{name: tls, mountPath: /tls}}]}}]
      volumes: [{{name: tls, secret: {{secretName: tls}}}}]"
    );
    apply(&cluster, &set("web", 1, &pod));
    cluster.wait_ready(&["web-0"]);
}

#[test]
fn a_pod_that_stores_too_much_is_evicted() {
    let cluster = Cluster::up_with(&SMALL);
    let pod = "apiVersion: v1
kind: Pod
metadata: {name: full}
spec:
  containers:
  - {name: main, image: busybox, command: [sh, -c, 'seq 400000; sleep 999'], resources: {limits: {ephemeral-storage: 1Mi}}}";
    apply(&cluster, pod);
    cluster
        .wait("its log counts", || ok(&cluster, "why pod/full").contains("its limit of ephemeral-storage is 1048576"));
}
