"""The static link on arm64.

Debian's glibc is compiled with -fpie, so its "short" loads reach only the first 32 KiB of the global offset table,
counted from the start of the table's first page. lld truncates a larger offset without an error."""

import pathlib
import shutil
import struct
import tempfile
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from programs import fail, output

R_AARCH64_LD64_GOTPAGE_LO15 = 313
SHT_PROGBITS = 1
SHT_RELA = 4
SHF_ALLOC = 2
PAGE_BYTES = 4096
SYMBOL = struct.Struct("<I4xQ8x")
RELOCATION = struct.Struct("<QIIq")


class Section(NamedTuple):
    name: int
    kind: int
    flags: int
    address: int
    offset: int
    size: int
    link: int


class ShortLoad(NamedTuple):
    address: int
    symbol: str
    expected_value: int


class Program:
    """A 64-bit little-endian ELF file that was linked with --emit-relocs."""

    def __init__(self, file: pathlib.Path) -> None:
        self.content = file.read_bytes()
        start, size, count, names = struct.unpack_from("<40xQ10x3H", self.content)
        self.sections = [Section(*struct.unpack_from("<2I4QI", self.content, start + index * size))
                         for index in range(count)]
        self.sections_by_name = {self.string(names, each.name): each for each in self.sections}

    def string(self, section_index: int, offset: int) -> str:
        start = self.sections[section_index].offset + offset
        return self.content[start:self.content.index(0, start)].decode()

    def integer(self, address: int, size: int) -> int | None:
        for section in self.sections:
            if section.kind == SHT_PROGBITS and section.flags & SHF_ALLOC \
                    and 0 <= address - section.address < section.size:
                start = section.offset + address - section.address
                return int.from_bytes(self.content[start:start + size], "little")
        return None

    def relocations(self, *, dynamic: bool) -> Iterator[tuple[int, ...]]:
        """The address, type, symbol index and addend of each."""
        for section in self.sections:
            if section.kind == SHT_RELA and bool(section.flags & SHF_ALLOC) == dynamic:
                yield from RELOCATION.iter_unpack(self.content[section.offset:section.offset + section.size])

    def short_loads(self) -> Iterator[ShortLoad]:
        symbols = self.sections_by_name[".symtab"]
        for address, kind, index, addend in self.relocations(dynamic=False):
            if kind == R_AARCH64_LD64_GOTPAGE_LO15:
                name, value = SYMBOL.unpack_from(self.content, symbols.offset + index * SYMBOL.size)
                yield ShortLoad(address, self.string(symbols.link, name), value + addend)

    def wrong_loads(self) -> Iterator[ShortLoad]:
        page = self.sections_by_name[".got"].address // PAGE_BYTES * PAGE_BYTES
        relocated = {address: addend for address, _, _, addend in self.relocations(dynamic=True)}
        for load in self.short_loads():
            # Bits 10 to 21 of the instruction hold the index of the entry.
            entry = page + ((self.integer(load.address, 4) or 0) >> 10 & 0xFFF) * 8
            if relocated.get(entry, self.integer(entry, 8)) != load.expected_value:
                yield load


def link_for_arm64(program: pathlib.Path, arguments: Sequence[str | pathlib.Path]) -> None:
    """Places the entries of short loads first, and writes the program only if each load reads its entry."""
    with tempfile.TemporaryDirectory(prefix="martlet-link-") as folder:
        order, candidate = pathlib.Path(folder, "order.s"), pathlib.Path(folder, "program")

        def link() -> Program:
            output("clang", order, *arguments, "-Wl,--emit-relocs,--discard-locals", "-o", candidate)
            return Program(candidate)

        order.touch()
        # lld allocates entries in the order in which it first sees their symbols. A weak reference adds no code.
        symbols = sorted({load.symbol for load in link().short_loads() if load.symbol})
        order.write_text("".join(f'.weak "{symbol}"\n' for symbol in symbols))
        if wrong := sorted({load.symbol for load in link().wrong_loads()}):
            fail(f"{program.name}: {len(wrong)} entries of the global offset table are out of range, such as "
                 f"{wrong[0]}; compile the code that uses them with -fPIC")
        shutil.move(candidate, program)
