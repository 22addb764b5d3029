"""Both ends of the connections in the tests of pod networks. The first argument names a function."""
import os, socket, struct, sys, threading, time

NAME = os.environ.get("POD_NAME", "machine")


def background(function, *arguments):
    threading.Thread(target=function, args=arguments).start()


def serve():
    """Answers everything with its name: on port 80 of all addresses, and on port 81 of localhost. Logs datagrams."""
    def answer(client):
        with client:
            while word := client.recv(9):
                if word == b"reset":
                    return client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                client.send((client.getpeername()[0] if word == b"who" else NAME).encode())

    def accept(listener):
        while True:
            background(answer, listener.accept()[0])

    listeners = [socket.create_server(address) for address in [("127.0.0.1", 81), ("", 80)]]
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("", 80))
    for listener in listeners:
        background(accept, listener)
    while True:
        data, sender = udp.recvfrom(99)
        print(data.decode(), flush=True)
        udp.sendto(NAME.encode(), sender)


def machine():
    """The same, and a resolver on localhost for which every name has the address 192.0.2.7."""
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("127.0.0.53", 53))
    background(serve)
    print("ready", flush=True)
    while True:
        query, sender = udp.recvfrom(512)
        question = query[12:query.index(0, 12) + 5]
        header, record = bytes.fromhex("8180 0001 0001 0000 0000"), bytes.fromhex("c00c 0001 0001 00000001 0004 c0000207")
        udp.sendto(query[:2] + header + question + record, sender)


def ask(host, port="80", seconds="30", datagram=None, word="?"):
    """Prints the answer, or the error."""
    client = socket.socket(type=socket.SOCK_DGRAM if datagram else socket.SOCK_STREAM)
    client.settimeout(float(seconds))
    try:
        client.connect((host, int(port)))
        client.send((datagram or word).encode())
        print(client.recv(99).decode() or "closed")
    except OSError as error:
        print(error.strerror or "silence")


def outlast(host):
    """Holds a connection to a host and one to localhost. When the first ends, prints how, and the answer on the second."""
    far, near = [socket.create_connection((name, 80), 120) for name in [host, "localhost"]]
    ask("localhost", datagram="connected")
    try:
        far.recv(9)
    except OSError as error:
        print(error.strerror)
    near.send(b"?")
    print(near.recv(99).decode())


def say(word, host, port="80"):
    """Sends "who", which is answered with the address of the caller, or "reset"."""
    ask(host, port, word=word)


def ask_again(host, seconds="0.5"):
    """Prints the answer to a datagram that always comes from the same port."""
    client = socket.socket(type=socket.SOCK_DGRAM)
    client.bind(("", 4000))
    client.settimeout(float(seconds))
    client.sendto(b"again", (host, 80))
    print(client.recv(99).decode())


def shout(host, word):
    """Sends a datagram from a socket that has no address."""
    socket.socket(type=socket.SOCK_DGRAM).sendto(word.encode(), (host, 80))


def trip(host):
    """Prints the shortest of some round trips, in milliseconds."""
    client, times = socket.create_connection((host, 80)), []
    for _ in range(5):
        began = time.monotonic()
        client.send(b"?"), client.recv(99)
        times.append(time.monotonic() - began)
    print(int(min(times) * 1000))


def send(host, count):
    """Prints how many milliseconds it takes until so many bytes have arrived."""
    client, began = socket.create_connection((host, 80)), time.monotonic()
    client.sendall(b"?" * int(count))
    client.shutdown(socket.SHUT_WR)
    while client.recv(1 << 16):
        pass
    print(int((time.monotonic() - began) * 1000))


def resolve(name):
    print(socket.gethostbyname(name))


def version_of_api():
    """Prints the status of a call at the address in the variables, which the certificate must have."""
    import ssl, urllib.request
    account = "/var/run/secrets/kubernetes.io/serviceaccount/"
    url = "https://{KUBERNETES_SERVICE_HOST}:{KUBERNETES_SERVICE_PORT}/version".format(**os.environ)
    with open(account + "token") as token:
        request = urllib.request.Request(url, headers={"Authorization": "Bearer " + token.read()})
    tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=account + "ca.crt"))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
    print(opener.open(request, timeout=30).status)


def burst(host):
    for _ in range(100):
        socket.socket(type=socket.SOCK_DGRAM).sendto(b"burst", (host, 80))


def hold(host):
    """Leaves a process with one connection, which passes each request to port 90 through it."""
    held, listener = socket.create_connection((host, 80)), socket.create_server(("", 90))
    if os.fork():
        return os.wait()
    os.setsid(), os.closerange(0, 3)
    if os.fork():
        return
    while True:
        with listener.accept()[0] as client:
            held.send(client.recv(9))
            client.send(held.recv(99))


globals()[sys.argv[1]](*sys.argv[2:])
