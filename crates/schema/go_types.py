"""Reads the structs of a Go program from the data that it carries for reflection.

No package says which fields of Kubernetes are pointers or have `omitempty`, but kube-apiserver does. The program must
be a position-independent ELF file for x86-64.
"""

import re
import struct
from dataclasses import dataclass
from pathlib import Path

POINTER, STRUCT, KIND_MASK = 22, 25, 31
# The flag of a type that has a name and a package.
NAMED = 4
# The flags of a field's name.
TAGGED, EMBEDDED = 2, 8


@dataclass
class GoField:
    """A field of a struct."""

    name: str
    tags: dict[str, str]
    is_pointer: bool
    # The path of the struct, if the field embeds one.
    embeds: str | None


class GoProgram:
    """The structs of the packages below k8s.io, by paths such as `api/core/v1/Pod`."""

    def __init__(self, file: Path) -> None:
        """Finds the structs."""
        data = file.read_bytes()
        (table,), (count, names) = struct.unpack_from("<Q", data, 0x28), struct.unpack_from("<HH", data, 0x3C)
        headers = [struct.unpack_from("<I12xQQQ", data, table + 64 * index) for index in range(count)]
        sections = {
            data[headers[names][2] + name :][:32].split(b"\0")[0]: (address, data[offset : offset + size])
            for name, address, offset, size in headers
        }
        self.base, self.data = sections[b".data.rel.ro"]
        self.pointers: dict[int, int] = {
            place - self.base: target - self.base
            for place, _, target in struct.iter_unpack("<QQq", sections[b".rela"][1])
        }
        # Each type has a pointer to the bitmap of the garbage collector at byte 32.
        types = (place - 32 for place in self.pointers if 32 <= place < len(self.data) - 64)
        self.structs = {path: at for at in types if (path := self.path(at))}

    def text(self, at: int) -> tuple[str, int]:
        """The text that follows its length, and its end."""
        length = shift = 0
        while self.data[at] & 0x80:
            length, shift, at = length | (self.data[at] & 0x7F) << shift, shift + 7, at + 1
        end = at + 1 + (length | self.data[at] << shift)
        return self.data[at + 1 : end].decode(errors="replace"), end

    def path(self, at: int) -> str | None:
        """The path of the type at this offset, if it is a struct of Kubernetes."""
        if self.data[at + 23] & KIND_MASK != STRUCT or not self.data[at + 20] & NAMED:
            return None
        name, package = (struct.unpack_from("<I", self.data, at + offset)[0] for offset in (40, 80))
        if max(name, package) >= len(self.data) or not self.data.startswith(b"k8s.io/", package + 2):
            return None
        return self.text(package + 1)[0].removeprefix("k8s.io/") + "/" + self.text(name + 1)[0].split(".")[-1]

    def fields(self, path: str) -> list[GoField]:
        """The fields of a struct."""
        at = self.structs[path]
        (count,) = struct.unpack_from("<Q", self.data, at + 64)
        fields = []
        for place in (self.pointers[at + 56] + 24 * index for index in range(count)):
            label, kind = self.pointers[place], self.pointers[place + 8]
            name, end = self.text(label + 1)
            tags = dict(re.findall(r'(\w+):"([^"]*)"', self.text(end)[0])) if self.data[label] & TAGGED else {}
            embeds = self.path(kind) if self.data[label] & EMBEDDED else None
            fields.append(GoField(name, tags, self.data[kind + 23] & KIND_MASK == POINTER, embeds))
        return fields
