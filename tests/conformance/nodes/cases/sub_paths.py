"""Mounts with `subPath`."""

from api import Json
from kit import Run, case, state
from manifests import CLAIM, CONFIG_MAP, EMPTY_DIR, container, field_ref, mount, pod


def see_created(t: Run, source: Json, context: Json) -> None:
    mounts = [mount("data"), mount("data", "/part", subPath="a/b")]
    t.start(pod(container(volumeMounts=mounts), volumes={"data": source}, securityContext=context))
    t.see_outputs({"parent": "owner /data/a", "directory": "owner /part", "writable": "can touch /part/new"})


@case
def in_an_empty_dir(t: Run) -> None:
    see_created(t, EMPTY_DIR, {"runAsUser": 999})


@case
def in_a_claim(t: Run) -> None:
    t.claim()
    see_created(t, CLAIM, {"runAsUser": 999})


@case
def in_a_claim_with_fs_group(t: Run) -> None:
    t.claim()
    see_created(t, CLAIM, {"runAsUser": 999, "fsGroup": 2000})


@case
def key_of_a_config_map(t: Run) -> None:
    t.config()
    t.start(pod(container(volumeMounts=[mount("config", "/etc/word", subPath="word")]), volumes={"config": CONFIG_MAP}))
    t.see_outputs({"file": "stat -c '%F %a' /etc/word", "writable": "can touch /etc/word"})


@case
def missing_key_of_a_config_map(t: Run) -> None:
    t.config()
    t.launch(
        pod(container(volumeMounts=[mount("config", "/etc/typo", subPath="typo")]), volumes={"config": CONFIG_MAP})
    )
    status = t.status(lambda status: state(status["state"]) not in ("", "waiting ContainerCreating"))
    t.see("state", state(status["state"]))
    t.see_outputs({"mounted": "stat -c %F /etc/typo"})


@case
def expression(t: Run) -> None:
    mounts = [mount("data"), mount("data", "/part", subPathExpr="$(POD)-logs")]
    env = [{"name": "POD", "valueFrom": field_ref("metadata.name")}]
    t.start(pod(container(volumeMounts=mounts, env=env), volumes={"data": EMPTY_DIR}))
    t.see_outputs({"directories": "ls /data"})
