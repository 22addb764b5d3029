"""16 clients on three servers add 40 keys each to one config map. No client repeats a request."""

from concurrent.futures import ThreadPoolExecutor

from kubernetes import client, config

CLIENTS, PATCHES = 16, 40


def connect(number):
    settings = client.Configuration()
    config.load_kube_config(context=f"holdfast-s{number % 3 + 1}", client_configuration=settings)
    settings.retries = False
    return client.CoreV1Api(client.ApiClient(settings))


def write(number):
    for patch in range(PATCHES):
        key = f"{number}-{patch}"
        answer = apis[number].patch_namespaced_config_map("shared", "default", {"data": {key: "written"}})
        assert key in answer.data, key


apis = [connect(number) for number in range(CLIENTS)]
apis[0].create_namespaced_config_map("default", {"metadata": {"name": "shared"}})
with ThreadPoolExecutor(CLIENTS) as pool:
    list(pool.map(write, range(CLIENTS)))
print(len(apis[0].read_namespaced_config_map("shared", "default").data), "keys")
