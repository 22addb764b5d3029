"""Small stores of numbers, each with one classic mistake: `serve DIR MISTAKE wrong|right`, and `connect` for their client."""

import json
import os
import socket
import sys
import zlib

ADDRESS = ("127.0.0.1", 7000)


def encode(text):
    return b"%08x %s\n" % (zlib.crc32(text.encode()), text.encode())


def decode(data):
    """Returns the whole records at the beginning, and their length."""
    texts, length = [], 0
    for line in data.splitlines(keepends=True):
        text = line[9:-1].decode(errors="replace")
        if encode(text) != line:
            break
        texts.append(text)
        length += len(line)
    return texts, length


def open_file(name):
    file = os.open(name, os.O_RDWR | os.O_CREAT)
    return file, os.pread(file, os.fstat(file).st_size, 0)


def sync_directory():
    directory = os.open(".", os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


class Log:
    """Appends a record for each value."""

    def __init__(self, mistake):
        self.mistake = mistake
        self.log, data = open_file("log")
        texts, self.end = decode(data)
        assert mistake != "torn-tail" or self.end == len(data), "the log is corrupt"
        os.ftruncate(self.log, self.end)
        self.values = [int(text.split()[0]) for text in texts]

    def add(self, value, padding):
        record = encode(f"{value} {padding}")
        os.pwrite(self.log, record, self.end)
        try:
            os.fsync(self.log)
        except OSError:
            if self.mistake != "repeated-sync":
                os.pwrite(self.log, record, self.end)
            os.fsync(self.log)
        self.end += len(record)


class Indexed:
    """Appends to a log, whose length is in an index."""

    def __init__(self, mistake):
        self.mistake = mistake
        self.log, data = open_file("log")
        self.index, length = open_file("index")
        texts, self.end = decode(data[: int(length.strip(b"\0") or 0)])
        assert self.end == int(length.strip(b"\0") or 0), "the index points behind the log"
        self.values = [int(text.split()[0]) for text in texts]

    def add(self, value, padding):
        self.end += os.pwrite(self.log, encode(f"{value} {padding}"), self.end)
        if not self.mistake:
            os.fsync(self.log)
        os.pwrite(self.index, b"%012d" % self.end, 0)
        for file in (self.log, self.index) if self.mistake == "no-barrier" else (self.index, self.log):
            os.fsync(file)


class Snapshot:
    """Writes all values each time."""

    def __init__(self, mistake):
        self.mistake = mistake
        texts, _ = decode(open_file("all")[1])
        self.values = json.loads(texts[0])[0] if texts else []

    def add(self, value, padding):
        name = "all" if self.mistake == "overwrite" else "new"
        file = os.open(name, os.O_WRONLY | os.O_CREAT)
        os.write(file, encode(json.dumps([[*self.values, value], padding])))
        if self.mistake != "unsynced-rename":
            os.fsync(file)
        os.close(file)
        if name == "new":
            os.rename("new", "all")
        if self.mistake != "unsynced-directory":
            sync_directory()


class Segments:
    """Fills a file with zeros for each value, renames it, and overwrites it."""

    def __init__(self, mistake):
        self.mistake = mistake
        names = [name for name in os.listdir() if name.endswith(".wal")]
        self.values = [int(text) for name in names for text in decode(open_file(name)[1].rstrip(b"\0"))[0]]

    def add(self, value, _padding):
        file = os.open("new", os.O_WRONLY | os.O_CREAT)
        os.write(file, bytes(4096))
        os.fsync(file)
        os.rename("new", f"{value}.wal")
        if not self.mistake:
            sync_directory()
        os.pwrite(file, encode(str(value)), 0)
        os.fdatasync(file)
        os.close(file)


STORES = {
    "torn-tail": Log,
    "repeated-sync": Log,
    "index-first": Indexed,
    "no-barrier": Indexed,
    "overwrite": Snapshot,
    "unsynced-rename": Snapshot,
    "unsynced-directory": Snapshot,
    "unsynced-segment": Segments,
}


def serve(directory, mistake, version):
    os.chdir(directory)
    store = STORES[mistake](mistake if version == "wrong" else None)
    server = socket.create_server(ADDRESS)
    while True:
        with server.accept()[0] as connection:
            request, response = json.loads(connection.makefile().readline()), {"type": "ok"}
            if request["f"] == "add":
                store.add(request["value"], request.get("padding", ""))
                store.values.append(request["value"])
            else:
                response["value"] = store.values
            connection.sendall(json.dumps(response).encode())


def connect():
    for line in sys.stdin:
        with socket.create_connection(ADDRESS) as connection:
            connection.sendall(line.encode())
            print(connection.makefile().read(), flush=True)


if __name__ == "__main__":
    {"serve": serve, "connect": connect}[sys.argv[1]](*sys.argv[2:])
