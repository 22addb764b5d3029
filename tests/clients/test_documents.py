"""The examples of python.md, rust.md, operators.md and projection.md in docs/guide, run as printed. .ci/clients runs this."""

import contextlib
import os
import re
import shlex
import signal
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

import pytest
from holdfast_client import v1

ROOT = Path(__file__).resolve().parents[2]


def examples(language):
    text = (ROOT / "docs" / "guide" / f"{language}.md").read_text()
    return re.findall(rf"^```{language}.*?\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def run_in_turn(cluster, deployer, autoscaler, *others):
    cluster.apply_yaml(cluster.run("example", "web"))
    cluster.wait_for_rollout("web")
    variables = {**os.environ, "HOLDFAST_CLUSTER": str(cluster.data_dir)}
    with subprocess.Popen(autoscaler, env=variables) as scaling, cluster.cache(v1.StatefulSet) as sets:
        try:
            cluster.run("create", "configmap", "queue", "--from-literal=length=40")
            sets.wait(lambda: sets["web"].status.ready_replicas == 4)
        finally:
            scaling.kill()
    assert subprocess.check_output(deployer, env=variables, text=True, timeout=120).startswith("rolling back: ")
    for command in others:
        subprocess.run(command, env=variables, check=True, timeout=120)


def test_python(cluster, tmp_path):
    *programs, test = examples("python")
    (tmp_path / "test_example.py").write_text(test)
    run_in_turn(
        cluster, *([sys.executable, "-c", text] for text in programs), [sys.executable, "-m", "pytest", "-q", tmp_path]
    )


def test_operators(tmp_path):
    text = (ROOT / "docs" / "guide" / "operators.md").read_text()
    [python], [go], [fault, _scenario] = (
        re.findall(rf"^```{name}\n(.*?)^```", text, re.DOTALL | re.MULTILINE) for name in ("python", "go", "yaml")
    )
    (tmp_path / "test_example.py").write_text(python)
    (tmp_path / "example_test.go").write_text(go)
    (tmp_path / "cut.yaml").write_text(fault)
    program = Path(os.environ["HOLDFAST_PROGRAM"])
    (tmp_path / "install.yaml").write_text(subprocess.check_output([program, "example", "web"], text=True, timeout=60))
    variables = {
        **os.environ,
        "PATH": f"{program.parent}:{os.environ['PATH']}",
        "GO111MODULE": "off",
        "GOCACHE": str(tmp_path / "go"),
    }
    for command in ([sys.executable, "-m", "pytest", "-q"], ["go", "test"]):
        subprocess.run(command, cwd=tmp_path, env=variables, check=True, timeout=600)


def projection_guide(cluster, directory):
    """Saves the program. Returns the blocks of commands, and the arguments that run a command for the cluster."""
    text = (ROOT / "docs" / "guide" / "projection.md").read_text()
    program, *blocks = re.findall(r"^```\w*\n(.*?)^```", text, re.DOTALL | re.MULTILINE)
    (directory / "holds.py").write_text(program)
    path = f"{Path(sys.executable).parent}:{Path(os.environ['HOLDFAST_PROGRAM']).parent}:{os.environ['PATH']}"
    return blocks, {"cwd": directory, "env": {**os.environ, "HOLDFAST_CLUSTER": str(cluster.data_dir), "PATH": path}}


def commands_of(block):
    return re.findall(r"^\$ (.*)", block, re.MULTILINE)


def sql_of(block):
    return shlex.split(commands_of(block)[0])[-1]


def cursor_of(db):
    has_table = db.execute("SELECT 1 FROM sqlite_master WHERE name = 'cursor'").fetchall()
    return db.execute("SELECT coalesce(revision, 0) FROM cursor").fetchall()[0][0] if has_table else 0


def wait_for_cursor(db, revision):
    deadline = time.monotonic() + 60
    while cursor_of(db) < revision:
        assert time.monotonic() < deadline, f"the projection has not reached revision {revision}"
        time.sleep(0.05)


@pytest.mark.holdfast("--nodes=5")
def test_projection(cluster, tmp_path):
    (*faults, query, _reset, _end), place = projection_guide(cluster, tmp_path)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
    with (
        subprocess.Popen(["bash"], start_new_session=True, **pipes, **place) as shell,
        contextlib.closing(sqlite3.connect(tmp_path / "holds.db")) as db,
    ):
        try:
            # The fixture has started the cluster, so `up` only applies the manifest.
            for command in commands_of("".join(faults).replace(" --nodes 5", "")):
                if "kill" in command:
                    # The projection must have rows, and a watch, when it or the leader is killed.
                    wait_for_cursor(db, cluster.rollout_status("web").revision)
                print(f"{{ {command}\n}} >&2 </dev/null; echo $?", file=shell.stdin)
                assert shell.stdout.readline() == "0\n", command
            wait_for_cursor(db, cluster.rollout_status("web").revision)
        finally:
            os.killpg(shell.pid, signal.SIGKILL)
        rows = db.execute(sql_of(query)).fetchall()
    printed = [line.split() for line in query.splitlines()[3:]]
    assert [[pod, node, *filter(None, end)] for pod, node, _, *end in rows] == [row[:2] + row[3:] for row in printed]
    assert all(0 < seconds < 60 for _, _, seconds, *_ in rows)


@pytest.mark.holdfast("--servers=1", "--nodes=1", "--history=0", "--server-argument=--snapshot-bytes=4000000")
def test_projection_after_compaction(cluster, tmp_path):
    (*_, reset, _end), place = projection_guide(cluster, tmp_path)
    # A server keeps the last 64 MiB of its log even without a history.
    for number in range(100):
        cluster.apply(v1.ConfigMap(metadata=v1.ObjectMeta(name="large"), data={"key": f"{number:09}" * 100_000}))
    ended = subprocess.run([sys.executable, "holds.py"], capture_output=True, text=True, timeout=60, **place)
    assert "HoldfastError: compacted" in ended.stderr
    with contextlib.closing(sqlite3.connect(tmp_path / "holds.db")) as db:
        db.executescript(sql_of(reset))
        with subprocess.Popen([sys.executable, "holds.py"], **place) as projection:
            try:
                wait_for_cursor(db, int(cluster.get(v1.ConfigMap, "large").metadata.resource_version))
            finally:
                projection.kill()


def test_rust(cluster, tmp_path):
    subprocess.run(["cargo", "init", "--quiet", "--name", "examples-of-the-guide", tmp_path], check=True, timeout=60)
    for line in re.findall(r"^cargo add .*", (ROOT / "docs" / "guide" / "rust.md").read_text(), re.MULTILINE):
        subprocess.run([word.replace("HOLDFAST", str(ROOT)) for word in line.split()], cwd=tmp_path, check=True, timeout=600)
    (tmp_path / "src" / "bin").mkdir()
    names = [f"example{number}" for number, _ in enumerate(examples("rust"))]
    for name, text in zip(names, examples("rust"), strict=True):
        (tmp_path / "src" / "bin" / f"{name}.rs").write_text(text)
    subprocess.run(["cargo", "build", "--quiet", "--target-dir", tmp_path / "target"], cwd=tmp_path, check=True, timeout=3600)
    run_in_turn(cluster, *([tmp_path / "target" / "debug" / name] for name in names))
