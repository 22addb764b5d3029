"""The hooks of the build. They make the messages and the calls from proto/, and the blocking client from that for asyncio."""

import re
import shutil
import tempfile
from pathlib import Path
from typing import Any

import google.protobuf
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from grpc_tools import protoc
from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[2]
PACKAGE = HERE / "src" / "holdfast_client"
NOTE = "# Made by generate.py: do not edit.\n"

# The two clients differ in these words, and in their runtime.py.
BLOCKING = {
    r"\b(async|await) ": "",
    r"\b__a(enter|exit)__\b": r"__\1__",
    r"\bAsyncGenerator\[(.+), None\]": r"Generator[\1, None, None]",
    r"\bAsyncGenerator\b": "Generator",
    r"\baclosing\b": "closing",
}


def compile_messages() -> list[FileDescriptorProto]:
    """Writes the modules of holdfast_client.v1, and returns the descriptions of their files."""
    proto, target = REPOSITORY / "proto", PACKAGE / "v1"
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir()
    with tempfile.TemporaryDirectory() as out:
        outputs = [f"--python_out={out}", f"--pyi_out={out}", f"--descriptor_set_out={out}/all"]
        if protoc.main(["protoc", f"-I{proto}", *outputs, *map(str, sorted(proto.glob("holdfast/v1/*.proto")))]) != 0:
            raise RuntimeError("the .proto files do not compile")
        for module in Path(out, "holdfast", "v1").iterdir():
            # Another project has the package "holdfast".
            text = re.sub(r"(from |')holdfast\.v1( import|\.\w+_pb2')", r"\1holdfast_client.v1\2", module.read_text())
            (target / module.name).write_text(text)
        return list(FileDescriptorSet.FromString(Path(out, "all").read_bytes()).file)


def write_names(files: list[FileDescriptorProto]) -> None:
    """Makes every message a name of holdfast_client.v1, and every call without streams one of holdfast_client.rpc."""
    messages = [NOTE, '"""All messages of the API."""\n']
    calls = [NOTE, '"""All calls of the API without streams, for Client.call."""\n']
    calls.append("from . import v1\nfrom ._method import Method\n")
    for file in files:
        module = f"{Path(file.name).stem}_pb2"
        messages += [f"from .{module} import {message.name} as {message.name}\n" for message in file.message_type]
        for service in file.service:
            calls.append(f"\n\nclass {service.name}:\n")
            for method in service.method:
                if not method.client_streaming and not method.server_streaming:
                    request, reply = (
                        name.removeprefix(".holdfast.") for name in (method.input_type, method.output_type)
                    )
                    path = f"/{file.package}.{service.name}/{method.name}"
                    calls.append(f'    {method.name} = Method("{path}", {request}, {reply})\n')
    (PACKAGE / "v1" / "__init__.py").write_text("".join(messages))
    (PACKAGE / "rpc.py").write_text("".join(calls))


def write_blocking_client() -> None:
    """Writes the modules of _sync from those of _async."""
    for name in ["cache.py", "client.py", "dynamic.py", "servers.py"]:
        text = (PACKAGE / "_async" / name).read_text()
        for pattern, replacement in BLOCKING.items():
            text = re.sub(pattern, replacement, text)
        (PACKAGE / "_sync" / name).write_text(NOTE + text)


class Code(BuildHookInterface):
    """Writes the generated modules into the source tree, before the wheel is packed."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Called by the build."""
        write_names(compile_messages())
        write_blocking_client()


class Metadata(MetadataHookInterface):
    """The version is that of the program, and protobuf is at least as new as the generator."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Called by the build."""
        metadata["version"] = re.findall(r'^version = "(.+)"', (REPOSITORY / "Cargo.toml").read_text(), re.MULTILINE)[0]
        metadata["dependencies"] = ["grpcio>=1.68", f"protobuf>={google.protobuf.__version__}"]
