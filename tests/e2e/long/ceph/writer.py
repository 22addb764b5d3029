"""Says what it finds in /data, and writes its uid there in five ways. Once /notes/go-UID exists, it does so again and again."""

import json
import mmap
import os
import time
from pathlib import Path

BLOCK = 4096
UID = os.environ["POD_UID"]
WAYS = ["buffered", "synced", "direct", "mapped", "log"]


def opened(way):
    """Returns a function that writes once."""
    file = os.open(
        f"/data/{way}", os.O_RDWR | os.O_CREAT | {"direct": os.O_DIRECT, "log": os.O_APPEND}.get(way, 0), 0o644
    )
    block = mmap.mmap(-1, BLOCK)
    block.write(UID.ljust(BLOCK).encode())
    if way != "log":
        os.pwrite(file, block, 0)
        os.fsync(file)
    mapped = mmap.mmap(file, BLOCK) if way == "mapped" else None

    def write(number):
        if way == "log":
            os.write(file, f"{UID} {number}\n".encode())
        elif mapped:
            mapped[:] = block[:]
        else:
            os.pwrite(file, block, 0)
        if way in ("synced", "log"):
            # The fence comes between the write and its sync more often than not.
            time.sleep(0.2)
            os.fsync(file)

    return write


def go_on(way, write):
    while not Path(f"/notes/go-{UID}").exists():
        time.sleep(0.05)
    for number in range(1, 1_000_000):
        try:
            write(number)
            with open(f"/notes/{way}-{UID}", "a") as note:
                print(number, file=note)
        except OSError:
            pass
        time.sleep(0.05)


found = {way: Path(f"/data/{way}").read_text().strip() for way in WAYS if Path(f"/data/{way}").exists()}
Path("/data/log").write_text("")
writers = {way: opened(way) for way in WAYS}
writers["log"](0)
for way, write in writers.items():
    if os.fork() == 0:
        go_on(way, write)
Path("/tmp/found").write_text(json.dumps(found))
time.sleep(1e6)
