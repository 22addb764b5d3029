"""The mock of node-driver-registrar: announces the driver to the agent."""

import os

from backend import DRIVER, connect, log, wait_until
from wire import handler, serve


def get_info(request, context):
    endpoint = "/var/lib/kubelet/plugins/mock/csi.sock"
    return {"type": "CSIPlugin", "name": DRIVER, "endpoint": endpoint, "supported_versions": ["1.0.0"]}


def notify(status, context):
    log("registered" if status.plugin_registered else f"not registered: {status.error}")
    return {}


if __name__ == "__main__":
    connect()
    wait_until(lambda: os.path.exists("/csi/csi.sock"))
    handlers = {
        "GetInfo": handler(get_info, "Empty", "PluginInfo"),
        "NotifyRegistrationStatus": handler(notify, "RegistrationStatus"),
    }
    serve(f"/registration/{DRIVER}-reg.sock", "pluginregistration.Registration", handlers)
