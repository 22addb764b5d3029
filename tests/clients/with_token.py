"""A client on another machine, in another language: it checks the certificate of the server, and sends its token.

Usage: HOLDFAST_TOKEN=… with_token.py PROTO_DIR HOST:PORT CA_FILE
"""

import importlib
import os
import sys
import tempfile

import grpc
from grpc_tools import protoc


def compile_protos(proto_dir, names):
    with tempfile.TemporaryDirectory(prefix="holdfast-client-") as out:
        files = [f"{proto_dir}/holdfast/v1/{name}.proto" for name in ["objects", "common", *names]]
        arguments = ["protoc", f"-I{proto_dir}", f"--python_out={out}", f"--grpc_python_out={out}", *files]
        if protoc.main(arguments) != 0:
            sys.exit("the published .proto files do not compile")
        sys.path.insert(0, out)
        return [importlib.import_module(f"holdfast.v1.{name}_pb2{suffix}") for name in names for suffix in ["", "_grpc"]]


def main():
    proto_dir, address, ca_file = sys.argv[1:]
    _, pods, _, configs = compile_protos(proto_dir, ["pods", "configs"])
    common = importlib.import_module("holdfast.v1.common_pb2")

    with open(ca_file, "rb") as file:
        certificate = grpc.ssl_channel_credentials(file.read())
    token = grpc.access_token_call_credentials(os.environ["HOLDFAST_TOKEN"])
    channel = grpc.secure_channel(address, grpc.composite_channel_credentials(certificate, token))

    reply = pods.PodsStub(channel).List(common.ListRequest(limit=500), timeout=30)
    print(f"{len(reply.items)} pods at revision {reply.revision}")
    try:
        configs.ConfigsStub(channel).ListSecrets(common.ListRequest(limit=500), timeout=30)
        sys.exit("a token with the role view reads secrets")
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.PERMISSION_DENIED, error


if __name__ == "__main__":
    main()
