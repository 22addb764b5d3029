"""The messages of the mock, and a gRPC server for them.

The numbers are from the CSI specification and the kubelet's registration API, so they check those of the agent.
"""

import signal
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.protobuf import descriptor_pb2, message_factory

# The fields are numbered from 1, and `*` marks a repeated one. On the wire, a map is a repeated Entry.
FIELDS = {
    "Empty": "",
    "Entry": "key:string value:string",
    "PluginInfo": "type:string name:string endpoint:string supported_versions:*string",
    "RegistrationStatus": "plugin_registered:bool error:string",
    "Topology": "segments:*Entry",
    "NodeInfo": "node_id:string max_volumes_per_node:int64 accessible_topology:Topology",
    "Rpc": "type:int32",
    "NodeCapability": "rpc:Rpc",
    "NodeCapabilities": "capabilities:*NodeCapability",
    "Mount": "fs_type:string mount_flags:*string volume_mount_group:string",
    "AccessMode": "mode:int32",
    "Capability": "block:Empty mount:Mount access_mode:AccessMode",
    "Stage": "volume_id:string publish_context:*Entry staging_target_path:string volume_capability:Capability "
    "secrets:*Entry volume_context:*Entry",
    "Unstage": "volume_id:string staging_target_path:string",
    "Publish": "volume_id:string publish_context:*Entry staging_target_path:string target_path:string "
    "volume_capability:Capability readonly:bool secrets:*Entry volume_context:*Entry",
    "Unpublish": "volume_id:string target_path:string",
    "CapacityRange": "required_bytes:int64 limit_bytes:int64",
    "Expand": "volume_id:string volume_path:string capacity_range:CapacityRange staging_target_path:string "
    "volume_capability:Capability secrets:*Entry",
    "Expanded": "capacity_bytes:int64",
    "GetStats": "volume_id:string volume_path:string staging_target_path:string",
    "Usage": "available:int64 total:int64 used:int64 unit:int32",
    "Stats": "usage:*Usage",
}


def message_classes():
    file = descriptor_pb2.FileDescriptorProto(name="mock.proto", syntax="proto3")
    for message_name, fields in FIELDS.items():
        message = file.message_type.add(name=message_name)
        for number, field in enumerate(fields.split(), start=1):
            name, kind = field.replace("*", "").split(":")
            label = "LABEL_REPEATED" if "*" in field else "LABEL_OPTIONAL"
            if kind in FIELDS:
                message.field.add(name=name, number=number, label=label, type="TYPE_MESSAGE", type_name=f".{kind}")
            else:
                message.field.add(name=name, number=number, label=label, type=f"TYPE_{kind.upper()}")
    return message_factory.GetMessages([file])


MESSAGES = message_classes()


def handler(function, request, response="Empty"):
    """`function` returns the fields of the response as a dictionary."""
    return grpc.unary_unary_rpc_method_handler(
        function, MESSAGES[request].FromString, lambda fields: MESSAGES[response](**fields).SerializeToString()
    )


def serve(socket, service, handlers):
    """Serves until SIGTERM."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler(service, handlers)])
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    signal.sigwait([signal.SIGTERM])
    server.stop(None).wait()
