"""The examples of docs/guide/python.md, rust.md and operators.md, run as they are printed. .ci/clients runs this."""

import os
import re
import subprocess
import sys
from pathlib import Path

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
