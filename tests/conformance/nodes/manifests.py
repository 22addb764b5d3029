"""Builders of manifests, and the shell functions that the scripts in them can call."""

from typing import Any

from api import Json

# The node of all pods that do not name another. It never loses its power.
STABLE_NODE = "n1"
PORT = 8080

FUNCTIONS = rf"""
# note TEXT: appends a line with the time to the journal.
note() {{ read -r uptime _ </proc/uptime; echo "$NS $uptime $*" >>/journal/notes; }}
# idle: waits forever, and lets traps run.
idle() {{ while :; do sleep 1000 & wait $!; done; }}
# stay: waits until SIGTERM.
stay() {{ trap 'exit 0' TERM; idle; }}
# crash_on_request: exits with 1 when /tmp/crash appears, but late enough for the exec that created it to end.
crash_on_request() {{ until [ -e /tmp/crash ]; do sleep 0.3; done; sleep 3; exit 1; }}
# serve: sends the hostname to each connection, and then echoes it.
serve() {{ nc -ll -p {PORT} -e sh -c 'hostname; exec cat' & }}
# call HOST [PORT]: prints the hostname of the server, `refused`, or `silence`.
call() {{
    reply=$(timeout 2 nc "$1" "${{2:-{PORT}}}" 2>&1 </dev/null)
    case $reply in *refused*) echo refused ;; '' | Terminated) echo silence ;; *) echo "$reply" ;; esac
}} 2>/dev/null
# records NAME: prints the number of addresses of a name in the case's namespace.
records() {{ nslookup -type=a "$1.$NS.svc.cluster.local" | grep -c ^Name; }}
# track LABEL COMMAND…: notes the command's output in the background, whenever it changes.
track() {{
    label=$1; shift
    while :; do new=$("$@"); [ "$new" = "$old" ] || note "$label" "$new"; old=$new; sleep "${{PAUSE:-0.3}}"; done &
}}
# count FILE: adds a line to a file, and prints the number of lines.
count() {{ echo >>"$1"; wc -l <"$1"; }}
# owner PATH…: prints the mode, the user and the group.
owner() {{ stat -L -c '%a %u:%g' "$@"; }}
# can COMMAND…: prints whether the command succeeds.
can() {{ if "$@" >/dev/null 2>&1; then echo yes; else echo no; fi; }}
"""


def shell(script: str) -> list[str]:
    return ["sh", "-c", FUNCTIONS + script]


def action(script: str, **fields: Any) -> Json:
    """An exec probe or hook."""
    return {"exec": {"command": shell(script)}, **fields}


def probe(script: str, **fields: Any) -> Json:
    """An exec probe that runs each second, and does not time out on a busy machine."""
    return action(script, **{"periodSeconds": 1, "timeoutSeconds": 20, **fields})


def mount(name: str, path: str = "", **fields: Any) -> Json:
    return {"name": name, "mountPath": path or f"/{name}", **fields}


def container(script: str = "stay", name: str = "main", **fields: Any) -> Json:
    return {"name": name, "image": "busybox", "imagePullPolicy": "IfNotPresent", "command": shell(script), **fields}


def sidecar(script: str, name: str, **fields: Any) -> Json:
    return container(script, name, restartPolicy="Always", **fields)


def pod(*containers: Json, node: str = STABLE_NODE, volumes: Json | None = None, **fields: Any) -> Json:
    """The spec of a pod. `volumes` maps names to sources; a container without `volumeMounts` has each at /NAME."""
    volumes = volumes or {}
    mounts = {"volumeMounts": [mount(name) for name in volumes]}
    return {
        "containers": [mounts | each for each in containers or [container()]],
        "initContainers": [mounts | each for each in fields.pop("initContainers", [])],
        "volumes": [{"name": name, **source} for name, source in volumes.items()],
        "nodeSelector": {"kubernetes.io/hostname": node},
        **fields,
    }


def claim_spec(size: str = "16Mi") -> Json:
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}


def field_ref(path: str) -> Json:
    return {"fieldRef": {"fieldPath": path}}


# A probe for the shell function `serve`.
LISTENS: Json = {"tcpSocket": {"port": PORT}, "periodSeconds": 1, "timeoutSeconds": 20}

EMPTY_DIR: Json = {"emptyDir": {}}
MEMORY: Json = {"emptyDir": {"medium": "Memory"}}
# These sources refer to objects that `Run.claim` and `Run.config` create.
CLAIM: Json = {"persistentVolumeClaim": {"claimName": "data"}}
CONFIG_MAP: Json = {"configMap": {"name": "config"}}
SECRET: Json = {"secret": {"secretName": "config"}}
