"""Fields that the public charts of databases use."""

from api import Json, wait
from kit import Run, case
from manifests import CONFIG_MAP, EMPTY_DIR, LISTENS, MEMORY, PORT, SECRET, container, field_ref, mount, pod, probe

ENVIRONMENT = r"tr '\0' '\n' </proc/1/environ"
STATUS = "/proc/1/status"


def ask(t: Run, spec: Json, scripts: dict[str, str]) -> None:
    t.start(spec)
    t.see_outputs(scripts)


@case
def no_token(t: Run) -> None:
    ask(t, pod(automountServiceAccountToken=False), {"token": "can ls /var/run/secrets/kubernetes.io"})


@case
def account_without_a_token(t: Run) -> None:
    t.create("serviceaccounts", "db", automountServiceAccountToken=False)
    ask(t, pod(serviceAccountName="db"), {"token": "can ls /var/run/secrets/kubernetes.io"})


@case
def hardened_container(t: Run) -> None:
    context = {
        "runAsUser": 1001,
        "runAsGroup": 0,
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    scripts = {
        "status": f"grep -E '^(Gid|CapBnd|NoNewPrivs)' {STATUS}",
        "may write": "can touch /tmp/x; can touch /dev/shm/x",
    }
    ask(t, pod(container(securityContext=context)), scripts)


@case
def root_without_capabilities(t: Run) -> None:
    main = container(securityContext={"capabilities": {"drop": ["ALL"], "add": ["CHOWN"]}})
    script = "mkdir -m 700 /data/d; can chown 999 /data/d; can touch /data/d/x; can chmod 755 /data/d"
    ask(t, pod(main, volumes={"data": EMPTY_DIR}), {"chown, write, chmod": script})


@case
def added_capability_of_a_user(t: Run) -> None:
    context = {"runAsUser": 999, "capabilities": {"drop": ["ALL"], "add": ["CHOWN"]}}
    ask(t, pod(container(securityContext=context)), {"sets": f"grep -E '^Cap(Eff|Bnd|Amb)' {STATUS}"})


@case
def container_overrides_the_user_of_the_pod(t: Run) -> None:
    init = container("touch /data/x; chown 5 /data/x", "init", securityContext={"runAsUser": 0, "runAsNonRoot": False})
    context = {"runAsUser": 999, "runAsGroup": 998, "runAsNonRoot": True}
    spec = pod(initContainers=[init], volumes={"data": EMPTY_DIR}, securityContext=context)
    ask(t, spec, {"owner": "owner /data/x"})


@case
def variables_of_whole_sources(t: Run) -> None:
    t.create("configmaps", "config", data={"V_A": "map", "V_B": "map", "V_C": "map", "V_D.x-y": "map"})
    t.create("secrets", "config", stringData={"V_B": "secret", "V_C": "secret"})
    sources = [
        {"configMapRef": {"name": "config"}},
        {"secretRef": {"name": "config"}},
        {"secretRef": {"name": "config"}, "prefix": "V_"},
        {"secretRef": {"name": "absent", "optional": True}},
    ]
    env = [{"name": "V_C", "value": "$(V_B)!"}]
    main = container(command=["sleep", "1000"], envFrom=sources, env=env)
    ask(t, pod(main, terminationGracePeriodSeconds=1), {"values": f"{ENVIRONMENT} | grep ^V_ | sort"})


@case
def missing_key_of_a_secret(t: Run) -> None:
    t.config()
    for name, optional in {"required": False, "optional": True}.items():
        source = {"secretKeyRef": {"name": "config", "key": "absent", "optional": optional}}
        t.launch(pod(container(env=[{"name": "PASSWORD", "valueFrom": source}])), name)
        t.see(f"starts if {name}", t.starts(name))
    t.see_outputs({"value": "echo ${PASSWORD-unset}"}, "optional")


@case
def password_with_odd_characters(t: Run) -> None:
    t.create("secrets", "config", stringData={"word": "a$(HOSTNAME)$$ b\n"})
    source = {"secretKeyRef": {"name": "config", "key": "word"}}
    env = [{"name": "WORD", "valueFrom": source}, {"name": "URL", "value": "x:$(WORD)@"}]
    ask(t, pod(container(env=env)), {"bytes": 'printf %s "$WORD$URL" | base64'})


@case
def limits_as_variables(t: Run) -> None:
    divisors = {"R_HEAP": ("limits.memory", "1Mi"), "R_CORES": ("limits.cpu", "1"), "R_MILLI": ("requests.cpu", "1m")}
    env = [
        {"name": name, "valueFrom": {"resourceFieldRef": {"resource": resource, "divisor": divisor}}}
        for name, (resource, divisor) in divisors.items()
    ]
    main = container(env=env, resources={"limits": {"memory": "100M", "cpu": "250m"}})
    ask(t, pod(main), {"values": f"{ENVIRONMENT} | grep ^R_ | sort"})


@case
def labels_of_a_set(t: Run) -> None:
    labels = {"L_INDEX": "apps.kubernetes.io/pod-index", "L_NAME": "statefulset.kubernetes.io/pod-name"}
    env = [{"name": name, "valueFrom": field_ref(f"metadata.labels['{label}']")} for name, label in labels.items()]
    t.workload("statefulsets", "db", pod(container(env=env)), ordinals={"start": 1})
    t.ready("db-1")
    t.see_outputs({"values": f"{ENVIRONMENT} | grep ^L_ | sort", "name": "hostname -f"}, "db-1")


@case
def projected_certificates(t: Run) -> None:
    t.config()
    sources = [
        {"secret": {"name": "config", "items": [{"key": "word", "path": "tls/key", "mode": 0o400}]}},
        {"configMap": {"name": "config"}},
        {"secret": {"name": "absent", "optional": True}},
        {"downwardAPI": {"items": [{"path": "name", **field_ref("metadata.name")}]}},
    ]
    spec = pod(volumes={"all": {"projected": {"sources": sources, "defaultMode": 0o440}}})
    ask(t, spec, {"files": "cd /all; ls; owner tls/key word name; cat name"})


@case
def script_of_a_config_map(t: Run) -> None:
    t.create("configmaps", "config", data={"run.sh": "#!/bin/sh\ntrue\n"})
    volumes = {"plain": CONFIG_MAP, "scripts": {"configMap": {"name": "config", "defaultMode": 0o755}}}
    ask(t, pod(volumes=volumes), {"may run": "can /plain/run.sh; can /scripts/run.sh"})


@case
def configuration_is_read_only(t: Run) -> None:
    t.config()
    mounts = [mount("config", readOnly=False), mount("secret", "/etc/word", subPath="word")]
    spec = pod(container(volumeMounts=mounts), volumes={"config": CONFIG_MAP, "secret": SECRET})
    ask(t, spec, {"may change": "can touch /config/new; can chown 5 /config/word; can sed -i s/o/x/ /etc/word"})


@case
def one_empty_dir_for_several_paths(t: Run) -> None:
    mounts = [mount("empty", "/tmp", subPath="tmp-dir"), mount("empty", "/opt/conf", subPath="conf-dir")]
    spec = pod(container(volumeMounts=mounts), volumes={"empty": EMPTY_DIR}, securityContext={"runAsUser": 1001})
    ask(t, spec, {"paths": "ls /tmp; owner /tmp /opt /opt/conf; can touch /tmp/x; can ln /tmp/x /opt/conf/x"})


@case
def larger_shared_memory(t: Run) -> None:
    volume = {"emptyDir": MEMORY["emptyDir"] | {"sizeLimit": "128Mi"}}
    spec = pod(container(volumeMounts=[mount("shm", "/dev/shm")]), volumes={"shm": volume})
    ask(t, spec, {"size": "df -k /dev/shm | awk 'NR == 2 {print $2}'"})


@case
def shared_process_namespace(t: Run) -> None:
    exporter = container(name="other", command=["sleep", "1234"])
    spec = pod(container(), exporter, shareProcessNamespace=True, terminationGracePeriodSeconds=1)
    ask(t, spec, {"sees the other": "ps -o args | grep -c '^sleep 1234'"})


@case
def host_aliases(t: Run) -> None:
    spec = pod(hostAliases=[{"ip": "127.0.0.9", "hostnames": ["primary", "primary.example"]}])
    ask(t, spec, {"line": "grep primary /etc/hosts"})


@case
def named_target_port(t: Run) -> None:
    address = t.service("db", ports=[{"name": "sql", "port": 5432, "targetPort": "wire"}])
    ports = [{"name": "wire", "containerPort": PORT}]
    t.start(pod(container("serve; stay", ports=ports, readinessProbe=LISTENS)), "db")
    t.start(pod())
    t.see("reply", wait("a reply", lambda: t.exec(f"call {address} 5432 | grep db || true")))


@case
def session_affinity(t: Run) -> None:
    address = t.service("db", sessionAffinity="ClientIP")
    for name in ("db-a", "db-b"):
        t.start(pod(container("serve; stay", readinessProbe=LISTENS)), name, "db")
    t.start(pod())
    wait("a reply", lambda: t.exec(f"call {address} | grep db- || true"))
    t.see_outputs({"pods that answer": f"for _ in $(seq 12); do call {address}; done | grep db- | sort -u | wc -l"})


@case
def probe_with_a_variable(t: Run) -> None:
    check = probe("") | {"exec": {"command": ["test", "$(USER_NAME)", "=", "app"]}}
    t.launch(pod(container(env=[{"name": "USER_NAME", "value": "app"}], readinessProbe=check)))
    t.see("starts", t.starts())


@case
def termination_message_from_the_log(t: Run) -> None:
    main = container("echo cannot open the log; exit 3", terminationMessagePolicy="FallbackToLogsOnError")
    t.launch(pod(main, restartPolicy="Never"))
    t.see("message", t.finished()["status"]["containerStatuses"][0]["state"]["terminated"].get("message"))
