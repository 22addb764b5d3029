#!/usr/bin/env python3
"""A real Kubernetes control plane without nodes, on loopback, to compare Holdfast with.

    reference_cluster.py run [OPTION...] COMMAND...   start, run COMMAND with KUBECONFIG set, stop
    reference_cluster.py start [OPTION...]            start; prints the path of the kubeconfig
    reference_cluster.py stop KUBECONFIG              stop, and remove the directory

    --controllers=LIST   for kube-controller-manager; "none" leaves that program out
    --audit              log every request to audit.log beside the kubeconfig

Needs etcd, kube-apiserver, kube-controller-manager and openssl on PATH, and Linux.
"""

import base64
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request

CONTROLLERS = (
    "garbagecollector,namespace,serviceaccount,serviceaccount-token,root-ca-cert-publisher,"
    "statefulset,deployment,replicaset,job,disruption,endpoint,endpointslice,"
    "pvc-protection,pv-protection,clusterrole-aggregation"
)


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [s.getsockname()[1] for s in sockets]
    for s in sockets:
        s.close()
    return ports


def make_keys(home):
    def openssl(*words):
        subprocess.run(["openssl", *words], cwd=home, check=True, capture_output=True, timeout=60)

    def certificate(name, subject, *more):
        openssl("ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", f"{name}.key")
        openssl("req", "-x509", "-days", "30", "-key", f"{name}.key", "-subj", subject, "-out", f"{name}.crt", *more)

    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    certificate("ca", "/CN=reference-ca", "-addext", "keyUsage=critical,keyCertSign")
    names = "IP:127.0.0.1,DNS:localhost,DNS:host.holdfast.internal"  # By the last one, Holdfast's pods reach it.
    certificate("server", "/CN=reference", *signed, "-addext", f"subjectAltName={names}")
    certificate("admin", "/O=system:masters/CN=admin", *signed)
    openssl("genrsa", "-out", "accounts.key", "2048")


def write_kubeconfig(home, server):
    def data(name):
        with open(f"{home}/{name}", "rb") as file:
            return base64.b64encode(file.read()).decode()

    user = {"client-certificate-data": data("admin.crt"), "client-key-data": data("admin.key")}
    with open(f"{home}/kubeconfig", "w") as file:
        json.dump(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "reference",
                "clusters": [
                    {"name": "reference", "cluster": {"server": server, "certificate-authority-data": data("ca.crt")}}
                ],
                "contexts": [
                    {"name": "reference", "context": {"cluster": "reference", "user": "admin", "namespace": "default"}}
                ],
                "users": [{"name": "admin", "user": user}],
            },
            file,
            indent=1,
        )


def etcd_reports_progress():
    """With an older etcd the watch cache cannot serve `sendInitialEvents`; without the cache, the server can."""
    text = subprocess.run(["etcd", "--version"], capture_output=True, text=True, timeout=60).stdout
    version = tuple(map(int, re.search(r"(\d+)\.(\d+)\.(\d+)", text).groups()))
    return version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5, 0)


def processes(home):
    """The processes of this cluster that still run, as (name, id). An id that another program has taken is left out."""
    found = []
    with open(f"{home}/pids") as file:
        for name, pid in map(str.split, file):
            try:
                with open(f"/proc/{pid}/cmdline") as command:
                    if home in command.read():
                        found.append((name, int(pid)))
            except OSError:
                pass
    return found


def resident_mb(pid):
    with open(f"/proc/{pid}/status") as file:
        return int(re.search(r"VmRSS:\s+(\d+)", file.read()).group(1)) // 1024


def start(controllers, audit):
    needed = ["openssl", "etcd", "kube-apiserver"] + ["kube-controller-manager"] * (controllers != "none")
    if missing := [name for name in needed if not shutil.which(name)]:
        sys.exit(f"reference-cluster: not on PATH: {', '.join(missing)}")
    began, home, children = time.time(), tempfile.mkdtemp(prefix="reference-cluster-"), []
    open(f"{home}/pids", "w").close()

    def launch(name, *flags):
        with open(f"{home}/{name}.log", "w") as log, open(f"{home}/pids", "a") as pids:
            children.append(
                subprocess.Popen(
                    [name, *flags],
                    cwd=home,
                    env={"PATH": os.environ["PATH"]},
                    stdout=log,
                    stderr=log,
                    stdin=subprocess.DEVNULL,
                    start_new_session=True,
                )
            )
            print(name, children[-1].pid, file=pids)

    def wait_for(path):
        tls = ssl.create_default_context(cafile=f"{home}/ca.crt")
        tls.load_cert_chain(f"{home}/admin.crt", f"{home}/admin.key")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
        while time.time() - began < 180 and all(child.poll() is None for child in children):
            try:
                return opener.open(server + path, timeout=5).close()
            except OSError:
                time.sleep(0.1)
        for child in children:
            with open(f"{home}/{child.args[0]}.log") as log:
                print(f"-- {child.args[0]}\n", *log.readlines()[-5:], file=sys.stderr)
        sys.exit(f"reference-cluster: no answer from {path}")

    try:
        make_keys(home)
        client, peer, port = free_ports(3)
        client, peer, server = f"http://127.0.0.1:{client}", f"http://127.0.0.1:{peer}", f"https://127.0.0.1:{port}"
        write_kubeconfig(home, server)
        launch(
            "etcd",
            f"--data-dir={home}/etcd",
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        )
        cache, more = etcd_reports_progress(), []
        if audit:
            with open(f"{home}/audit.json", "w") as file:
                json.dump(
                    {
                        "apiVersion": "audit.k8s.io/v1",
                        "kind": "Policy",
                        "omitStages": ["RequestReceived"],
                        "rules": [{"level": "None", "users": ["system:apiserver"]}, {"level": "Request"}],
                    },
                    file,
                )
            more = [f"--audit-policy-file={home}/audit.json", f"--audit-log-path={home}/audit.log"]
        launch(
            "kube-apiserver",
            f"--etcd-servers={client}",
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--authorization-mode=RBAC",
            f"--tls-cert-file={home}/server.crt",
            f"--tls-private-key-file={home}/server.key",
            f"--client-ca-file={home}/ca.crt",
            f"--service-account-key-file={home}/accounts.key",
            f"--service-account-signing-key-file={home}/accounts.key",
            "--profiling=false",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--allow-privileged=true",
            "--service-cluster-ip-range=127.96.0.0/16",
            f"--watch-cache={str(cache).lower()}",
            *more,
        )
        wait_for("/readyz")
        ready = time.time() - began
        if controllers != "none":
            launch(
                "kube-controller-manager",
                f"--kubeconfig={home}/kubeconfig",
                "--secure-port=0",
                "--leader-elect=false",
                f"--controllers={controllers}",
                f"--root-ca-file={home}/ca.crt",
                "--kube-api-qps=200",
                "--kube-api-burst=400",
                f"--service-account-private-key-file={home}/accounts.key",
                f"--flex-volume-plugin-dir={home}/plugins",
                "--profiling=false",
            )
            if "serviceaccount" in controllers.split(","):
                wait_for("/api/v1/namespaces/default/serviceaccounts/default")
        memory = ", ".join(f"{name} {resident_mb(pid)} MB" for name, pid in processes(home))
        print(
            f"reference-cluster: API after {ready:.1f} s, all after {time.time() - began:.1f} s; {memory}; "
            f"watch cache {'on' if cache else 'off (old etcd)'}",
            file=sys.stderr,
        )
    except BaseException:
        stop(f"{home}/kubeconfig")
        raise
    return f"{home}/kubeconfig"


def stop(kubeconfig):
    home = os.path.dirname(os.path.abspath(kubeconfig))
    if not os.path.basename(home).startswith("reference-cluster-") or not os.path.exists(f"{home}/pids"):
        sys.exit(f"reference-cluster: {kubeconfig} belongs to no reference cluster")
    for _, pid in reversed(processes(home)):
        os.kill(pid, signal.SIGKILL)  # The data is thrown away, so nothing needs an orderly end.
    deadline = time.time() + 10
    while processes(home) and time.time() < deadline:
        time.sleep(0.05)
    shutil.rmtree(home, ignore_errors=True)


def main(verb="", *words):
    words, controllers, audit = list(words), CONTROLLERS, False
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    while words and words[0].startswith("--"):
        option = words.pop(0)
        if option == "--audit":
            audit = True
        elif option.startswith("--controllers="):
            controllers = option.partition("=")[2]
        elif option != "--":
            sys.exit(__doc__)
    if verb == "start" and not words:
        print(start(controllers, audit))
    elif verb == "stop" and len(words) == 1:
        stop(words[0])
    elif verb == "run" and words:
        kubeconfig = start(controllers, audit)
        try:
            return subprocess.call(words, env={**os.environ, "KUBECONFIG": kubeconfig})
        finally:
            stop(kubeconfig)
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
