"""The variables, the user and the surroundings of a container's process."""

from kit import Run, case
from manifests import MEMORY, container, field_ref, pod

ENVIRONMENT = r"tr '\0' '\n' </proc/1/environ"
# Without a shell in front, which would add variables and change signals.
PLAIN = container(command=["sleep", "1000"])


@case
def default_variables(t: Run) -> None:
    t.start(pod(PLAIN, terminationGracePeriodSeconds=1))
    t.see_outputs(
        {
            "values": f"{ENVIRONMENT} | grep -E '^(HOME|HOSTNAME|PATH|TERM)=' | sort",
            "names for the API": f"{ENVIRONMENT} | grep ^KUBERNETES | cut -d= -f1 | sort",
        }
    )


@case
def no_further_variables(t: Run) -> None:
    """No chart depends on the absence of Holdfast's own variables."""
    t.start(pod(PLAIN, terminationGracePeriodSeconds=1))
    t.see_outputs({"names": f"{ENVIRONMENT} | grep -v -e ^KUBERNETES -e ^HOLDFAST_ | cut -d= -f1 | sort"})


@case
def service_links(t: Run) -> None:
    address = t.service("my-db")
    t.service("my-headless", clusterIP="None")
    t.start(pod(enableServiceLinks=False), "without")
    t.start(pod())
    t.service("my-late")
    links = f"{ENVIRONMENT} | grep ^MY_ | sed s/{address}/ADDRESS/ | sort"
    t.see_outputs({"by default": links})
    t.see_outputs({"when disabled": links}, "without")


@case
def expansion(t: Run) -> None:
    values = {"A": "a", "B": "$(A)-$(C)-$$(A)-$$-$(HOSTNAME)-$(PATH)", "C": "c"}
    env = [{"name": name, "value": value} for name, value in values.items()] + [{"name": "A", "value": "$(A)2"}]
    script = 'printf "%s\\n" "$@" >/tmp/arguments; note start; stay'
    t.start(pod(container(script, env=env, args=["sh", "$(A)", "$(C)", "$(ABSENT)", "$$(A)", "$(HOSTNAME)"])))
    t.noted("start")
    t.see_outputs({"variables": f"{ENVIRONMENT} | grep '^[ABC]=' | sort", "arguments": "cat /tmp/arguments"})


@case
def downward_variables(t: Run) -> None:
    paths = {"D_NODE": "spec.nodeName", "D_ACCOUNT": "spec.serviceAccountName", "D_ABSENT": "metadata.labels['absent']"}
    env = [{"name": name, "valueFrom": field_ref(path)} for name, path in paths.items()]
    for name, resource in {"D_CPU": "requests.cpu", "D_MEMORY": "requests.memory"}.items():
        env.append({"name": name, "valueFrom": {"resourceFieldRef": {"resource": resource}}})
    t.start(pod(container(env=env, resources={"requests": {"cpu": "10m"}})))
    t.see_outputs({"values": f"{ENVIRONMENT} | grep ^D_ | sort"})


@case
def users(t: Run) -> None:
    contexts = {"known": {"runAsUser": 1001}, "unknown": {"runAsUser": 999, "fsGroup": 2000, "supplementalGroups": [7]}}
    for name, context in contexts.items():
        t.launch(pod(securityContext=context), name)
    for name in contexts:
        t.ready(name)
        script = f"grep -E '^(Uid|Gid|Groups|CapEff)' /proc/1/status; {ENVIRONMENT} | grep ^HOME"
        t.see_outputs({name: script}, name)


@case
def rights_of_root(t: Run) -> None:
    t.start(pod())
    t.see_outputs(
        {
            "status": "grep -E '^(Umask|NoNewPrivs)' /proc/1/status",
            "may set the hostname": "can hostname other",
            "may mount": "can mount -t tmpfs tmpfs /tmp",
        }
    )


@case
def capabilities_of_root(t: Run) -> None:
    t.start(pod())
    t.see_outputs({"sets": "grep -E '^Cap(Eff|Bnd)' /proc/1/status"})


@case
def low_port_of_a_user(t: Run) -> None:
    """containerd 2 allows it by default; the recording is of containerd 1."""
    t.start(pod(securityContext={"runAsUser": 999}))
    t.see_outputs({"may listen on port 80": "can httpd -p 80"})


@case
def file_system(t: Run) -> None:
    t.start(pod(container(workingDir="/new/work"), securityContext={"runAsUser": 999}))
    t.see_outputs(
        {
            "a missing working directory": "readlink /proc/1/cwd; owner /new/work",
            "/": "owner /",
            "/tmp": "owner /tmp; ls /tmp",
            "/dev/shm": "owner /dev/shm; df -k /dev/shm | awk 'NR == 2 {print $2}'",
            "/dev/termination-log": "owner /dev/termination-log",
            "/etc/hosts and resolv.conf": "owner /etc/hosts /etc/resolv.conf",
            "standard streams": "stat -L -c %F /proc/1/fd/0 /proc/1/fd/1 /proc/1/fd/2",
        }
    )


@case
def user_reopens_standard_output(t: Run) -> None:
    script = "echo >/dev/stdout && note reopens yes || note reopens no; stay"
    t.launch(pod(container(script), securityContext={"runAsUser": 999}))
    t.see("may open /dev/stdout", t.value("reopens"))


@case
def size_of_a_memory_volume(t: Run) -> None:
    t.start(pod(volumes={"memory": {"emptyDir": {**MEMORY["emptyDir"], "sizeLimit": "1Mi"}}}))
    t.see_outputs(
        {"type": "stat -f -c %T /memory", "takes 2 MiB": "can dd if=/dev/zero of=/memory/a bs=1M count=2; rm /memory/a"}
    )


@case
def background_process_of_an_exec(t: Run) -> None:
    t.start(pod())
    t.exec("sleep 1000 >/dev/null 2>&1 & echo $! >/tmp/pid")
    t.see_outputs({"survives": "sleep 1; can kill -0 $(cat /tmp/pid)"})
