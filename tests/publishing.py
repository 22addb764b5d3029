#!/usr/bin/env python3
"""Tests .ci/release, the install script and the action against a server on loopback.

The first argument is the directory into which .ci/archive has written its archive.
"""

import functools
import hashlib
import http.server
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
VERSION = subprocess.check_output([ROOT / ".ci/package", "version"], text=True).strip()
ARCHIVE = Path(sys.argv.pop(1), f"holdfast-{VERSION}-{platform.machine()}-linux.tar.gz")
OTHER = f"holdfast-{VERSION}-{'aarch64' if platform.machine() == 'x86_64' else 'x86_64'}-linux.tar.gz"
DOWNLOADS = f"served/owner/name/releases/download/v{VERSION}"
PUBLISH = ".ci/release publish archives"
INSTALL = f"sh -s <{DOWNLOADS}/install.sh --"
ACTION = ".github/actions/check/run"

# In place of `gh release create TAG FLAGS -- FILES`.
GH = """#!/bin/sh -e
to=$HOME/served/owner/name/releases/download/$3
until [ "$1" = -- ]; do shift; done
install -D -t "$to" "$@"
"""
MANIFEST = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: idle}
spec:
  selector: {matchLabels: {app: idle}}
  template:
    metadata: {labels: {app: idle}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: busybox, command: [sleep, '1000']}]
"""


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


class Publishing(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        handler = functools.partial(QuietHandler, directory=str(self.home / "served"))
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.shutdown)
        self.origin = f"http://127.0.0.1:{server.server_port}"
        for directory in [".ci", ".github"]:
            shutil.copytree(ROOT / directory, self.home / directory)
        self.set_repository(f"{self.origin}/owner/name")
        self.write("tools/gh", GH)
        self.write(f"archives/{OTHER}", "")
        self.write(f"archives/{OTHER}.sha256", f"{hashlib.sha256().hexdigest()}  {OTHER}\n")
        for suffix in ["", ".sha256"]:
            shutil.copy(f"{ARCHIVE}{suffix}", self.home / "archives")

    def write(self, name: str, text: str) -> None:
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def set_repository(self, url: str) -> None:
        manifest = (ROOT / "Cargo.toml").read_text()
        self.write("Cargo.toml", re.sub(r"(?m)^repository = .*", f'repository = "{url}"', manifest))

    def shell(self, line: str, code: int = 0, **variables: str) -> str:
        """Runs a command as an ordinary user, checks its exit code, and returns its output."""
        environment = {
            "HOME": str(self.home),
            "PATH": f"{self.home}/tools:/usr/bin:/bin",
            "RUNNER_TEMP": str(self.home),
            "GITHUB_SERVER_URL": self.origin,
            "GITHUB_REPOSITORY": "owner/name",
            "GITHUB_REF_NAME": f"v{VERSION}",
            "GITHUB_STEP_SUMMARY": "summary",
            "GITHUB_OUTPUT": "output",
            "GITHUB_PATH": "path",
        }
        command = ["sh", "-c", line]
        if os.geteuid() == 0:
            subprocess.run(["chown", "-R", "65534:65534", self.home], check=True)
            command = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", *command]
        done = subprocess.run(
            command,
            cwd=self.home,
            env=environment | variables,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert done.returncode == code, done
        return done.stdout + done.stderr

    def test_the_published_script_replaces_an_installed_program(self) -> None:
        self.shell(PUBLISH)
        assert len(list((self.home / DOWNLOADS).iterdir())) == 5
        self.write("my programs/bin/holdfast", "old")
        assert "to your PATH" in self.shell(f"{INSTALL} --prefix 'my programs'", CDPATH=".")
        assert self.shell("'my programs/bin/holdfast' --version") == f"holdfast {VERSION}\n"
        assert (self.home / "my programs/share/man/man1/holdfast.1").exists()

    def test_a_bad_download_leaves_the_installed_program(self) -> None:
        self.shell(PUBLISH)
        self.write(".local/bin/holdfast", "old")
        said = self.shell(f"{INSTALL} --version 0.0.0", 1)
        assert "cannot download" in said
        assert "Snap" not in said
        for suffix in ["", ".sha256"]:
            self.write(f"{DOWNLOADS}/{ARCHIVE.name}{suffix}", "")
            assert "does not match its checksum" in self.shell(INSTALL, 1)
        assert [file.read_text() for file in (self.home / ".local/bin").iterdir()] == ["old"]

    def test_the_install_script_rejects_bad_input(self) -> None:
        self.shell(PUBLISH)
        assert "not from a release" in self.shell(".ci/install.sh", 2)
        assert "needs a value" in self.shell(f"{INSTALL} --prefix", 2)
        assert "unknown argument" in self.shell(f"{INSTALL} --force", 2)
        assert "invalid version" in self.shell(f"{INSTALL} --version ../1", 2)
        self.write("tools/uname", "#!/bin/sh\necho Darwin arm64")
        assert "no release for Darwin" in self.shell(INSTALL, 1)
        assert not (self.home / ".local").exists()

    def test_a_wrong_release_is_not_published(self) -> None:
        assert "the tag is v0.0.0" in self.shell(PUBLISH, 1, GITHUB_REF_NAME="v0.0.0")
        assert "set repository" in self.shell(PUBLISH, 1, GITHUB_REPOSITORY="a/fork")
        self.write(f"archives/{OTHER}", "damaged")
        assert "FAILED" in self.shell(PUBLISH, 1)
        assert "No such file" in self.shell(f"rm archives/{OTHER}* && {PUBLISH}", 1)
        assert not (self.home / "served").exists()

    def test_the_action_reports_a_check_that_does_not_pass(self) -> None:
        self.shell(PUBLISH)
        self.write("idle.yaml", MANIFEST)
        arguments = "--pull=false\n--nodes=1\n--events=delete-pod\n"
        self.shell(ACTION, 3, INPUT_CHART="idle.yaml", INPUT_ARGUMENTS=arguments)
        assert "| deletion of the only pod |" in self.shell("cat summary")
        assert "exit-code=3\n" in self.shell("cat output")
        again = f"INPUT_PROGRAM=$(cat path)/holdfast INPUT_COMPARE=holdfast-runs/idle-check-1 {ACTION}"
        self.shell(again, 3, INPUT_CHART="idle.yaml", INPUT_ARGUMENTS=arguments)
        assert "* no value differs" in self.shell("cat summary")
        self.shell(f"INPUT_PROGRAM=$(cat path)/holdfast {ACTION}", 2, INPUT_CHART="idle.yaml", INPUT_ARGUMENTS="--bad")
        assert "code 2 and wrote no table" in self.shell("cat summary")

    def test_the_action_passes_each_line_as_one_argument(self) -> None:
        self.write("tools/fake", '#!/bin/sh\nprintf "<%s>" "$@" >"$4"')
        self.shell(ACTION, INPUT_PROGRAM="fake", INPUT_CHART="a b", INPUT_ARGUMENTS="--set=a=$HOME \\, b\n\n  *\n")
        summary = self.shell("cat summary")
        assert summary.startswith("<check><a b>")
        assert summary.endswith("<--set=a=$HOME \\, b><*>")

    def test_a_cancelled_action_stops_the_check(self) -> None:
        fake = "trap 'echo stopped >$4; exit' TERM; kill $PPID; for _ in $(seq 100); do sleep 0.1; done"
        self.write("tools/fake", f"#!/bin/sh\n{fake}")
        self.shell(ACTION, 143, INPUT_PROGRAM="fake", INPUT_CHART="a")
        assert self.shell("cat summary") == "stopped\n"

    def test_the_archive_has_the_files_that_the_python_package_is_built_from(self) -> None:
        with tarfile.open(ARCHIVE) as archive:
            names = {name.partition("/")[2] for name in archive.getnames()}
        assert {"Cargo.toml", "proto", "crates/client/python/pyproject.toml"} <= names

    def test_actions_of_others_are_pinned_by_their_hashes(self) -> None:
        text = "".join(path.read_text() for path in (ROOT / ".github").rglob("*.yml"))
        used = re.findall(r"uses: (\S+)", text)
        assert used
        assert all(re.fullmatch(r"\./.*|.+@[0-9a-f]{40}", one) for one in used), used

    def test_the_action_needs_a_program_if_there_is_no_repository(self) -> None:
        self.set_repository("")
        assert "has no download" in self.shell(ACTION, 2, INPUT_CHART="a")


if __name__ == "__main__":
    unittest.main()
