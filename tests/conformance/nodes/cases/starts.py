"""The containers that a kubelet or a runtime refuses to start, and the calls that they forbid."""

from api import Json
from kit import Run, case
from manifests import CONFIG_MAP, EMPTY_DIR, LISTENS, SECRET, container, mount, pod, probe

# A container that fails to start is never ready.
READY: Json = {"readinessProbe": probe("true")}


@case
def root_with_run_as_non_root(t: Run) -> None:
    t.launch(pod(container(**READY), securityContext={"runAsNonRoot": True}))
    t.see("starts", t.starts())


@case
def nested_mounts(t: Run) -> None:
    t.config()
    volumes = {"config": CONFIG_MAP, "secret": SECRET, "empty": EMPTY_DIR}
    layouts = {
        "below-read-only": [mount("empty", "/a", readOnly=True), mount("secret", "/a/b")],
        "below-config-map": [mount("config", "/a"), mount("empty", "/a/b")],
        "file-below-config-map": [mount("config", "/a"), mount("secret", "/a/b", subPath="word")],
        "file-over-key": [mount("config", "/a"), mount("secret", "/a/word", subPath="word")],
        "below-writable": [mount("empty", "/a"), mount("secret", "/a/b")],
        "over-the-token": [mount("secret", "/var/run/secrets")],
        "over-the-token-without-the-link": [mount("secret", "/run/secrets")],
    }
    for name, mounts in layouts.items():
        t.launch(pod(container(volumeMounts=mounts, **READY), volumes=volumes), name)
    for name in layouts:
        t.see(name, t.starts(name))


@case
def file_capability(t: Run) -> None:
    dropped = {"capabilities": {"drop": ["ALL"]}}
    contexts = {
        "kept": {"runAsUser": 999},
        "dropped": {"runAsUser": 999, **dropped},
        "dropped-for-root": dropped,
        "dropped-without-escalation": {"runAsUser": 999, "allowPrivilegeEscalation": False, **dropped},
    }
    for name, context in contexts.items():
        t.launch(pod(container(f"note {name} $(can /capable/true); stay", securityContext=context)), name)
    for name in contexts:
        t.see(name, t.value(name))


@case
def default_seccomp_profile(t: Run) -> None:
    t.start(pod(securityContext={"seccompProfile": {"type": "RuntimeDefault"}}))
    t.see_outputs({"may unshare": "can unshare -U true", "mode": "grep ^Seccomp: /proc/1/status"})


@case
def probe_of_localhost(t: Run) -> None:
    of_node = LISTENS | {"tcpSocket": LISTENS["tcpSocket"] | {"host": "localhost"}}
    t.launch(pod(container("serve; stay", readinessProbe=of_node)))
    t.status(lambda status: "running" in status["state"])
    t.start(pod(container("sleep 3; serve; stay", readinessProbe=LISTENS)), "later")
    t.see("is ready", t.status(lambda _: True)["ready"])
