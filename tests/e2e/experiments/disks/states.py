"""Changes files at random, and names what a power loss has left of each: `change DIR SEED ENDING`, and then `look DIR SEED`."""

import os
import random
import sys

CHANGES = ["append", "overwrite", "shorten", "rewrite", "replace", "create", "rename", "remove"]


def plans(seed):
    rng = random.Random(seed)
    for number in range(160):
        sizes = [rng.choice([rng.randint(2, 500), rng.randint(2, 12_000), 4_096]) for _ in range(2)]
        yield str(number), CHANGES[number % len(CHANGES)], b"o" * sizes[0], b"n" * sizes[1]


def write(name, data, mode):
    with open(name, mode) as file:
        file.write(data)


def sync(name):
    file = os.open(name, os.O_RDONLY)
    os.fsync(file)
    os.close(file)


def start_writeback(name):
    file = os.open(name, os.O_RDONLY)
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    os.close(file)


def change(seed, ending):
    for name, kind, old, _ in plans(seed):
        if kind != "create":
            write(name + ".old" if kind == "rename" else name, old, "wb")
    os.system("sync -f .")
    for name, kind, old, new in plans(seed):
        if kind == "shorten":
            os.truncate(name, len(old) // 2)
        elif kind == "replace":
            write(name + ".new", new, "xb")
            os.rename(name + ".new", name)
        elif kind == "rename":
            os.rename(name + ".old", name)
        elif kind == "remove":
            os.remove(name)
        else:
            write(name, new, {"append": "ab", "overwrite": "r+b", "rewrite": "wb", "create": "xb"}[kind])
    if ending == "writeback":
        for name in os.listdir():
            start_writeback(name)
    elif ending == "commit":
        write("other", b"x", "xb")
        sync("other")
    elif ending == "sync":
        os.system("sync -f .")


def state_of(name, old):
    if not os.path.exists(name):
        return "missing"
    with open(name, "rb") as file:
        data = file.read()
    if data in (b"", old):
        return "as before" if data else "empty"
    cut = len(old) // 2
    end = min(len(old), cut + -cut % os.statvfs(".").f_bsize)
    if data == old[:cut] + bytes(end - cut) + old[end:]:
        return "as before, but with zeros in the rest of the block"
    return "with zeros" if b"\0" in data else "with new data" if b"n" in data else "shorter"


def look(seed):
    for name, kind, old, _ in plans(seed):
        print(f"{kind}: {state_of(name, old)}")


if __name__ == "__main__":
    os.makedirs(sys.argv[2], exist_ok=True)
    os.chdir(sys.argv[2])
    {"change": change, "look": look}[sys.argv[1]](*sys.argv[3:])
