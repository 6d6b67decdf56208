"""Damages a member's files, and observes its repairs."""

import json
import mmap
import os
import pathlib
import random
import re
import urllib.error
import urllib.request

from harness import Member

PAGE = 4096
KINDS = ["bit", "zeroed page", "swapped pages", "truncation"]


def folder(member: Member) -> pathlib.Path:
    return pathlib.Path(member.directory, "data/member")


def store(member: Member) -> pathlib.Path:
    return folder(member) / "db/store.mdb"


def files(member: Member) -> list[pathlib.Path]:
    """All files in use that have content."""
    found = []
    for directory in (folder(member), folder(member) / "db", folder(member) / "log"):
        for path in sorted(directory.glob("*")):
            try:
                if path.is_file() and path.stat().st_size > 0:
                    found.append(path)
            except FileNotFoundError:
                pass
    return found


def contents(member: Member) -> dict[pathlib.Path, bytes]:
    return {path: path.read_bytes() for path in files(member)}


def used_bytes(path: pathlib.Path, descriptor: int) -> int:
    """The size of a file; for a segment of the log, the end of its frames."""
    size = os.fstat(descriptor).st_size
    if path.suffix != ".log" or size <= PAGE:
        return size
    with mmap.mmap(descriptor, size, prot=mmap.PROT_READ) as content:
        end = PAGE
        while content[end:end + 4] == b"MLFR":
            end += 32 + (int.from_bytes(content[end + 4:end + 8], "little") + 7) // 8 * 8
    return min(end, size)


def inject(member: Member, rng: random.Random) -> str:
    """Damages a random file, most often the store or the log, and says how."""
    while True:
        paths = files(member)
        groups = [[store(member)], [path for path in paths if path.suffix == ".log"], paths]
        path = rng.choice(rng.choices(groups, weights=[45, 30, 25])[0])
        try:
            with open(path, "r+b", buffering=0) as file:
                done = change(path, file.fileno(), rng.choice(KINDS), rng)
        except FileNotFoundError:
            continue  # The running member has renamed it.
        if done:
            return f"{path.relative_to(folder(member))}: {done}"


def change(path: pathlib.Path, descriptor: int, kind: str, rng: random.Random) -> str | None:
    """Returns None if that would have left the file as it was."""
    size = used_bytes(path, descriptor) if rng.random() < 0.9 else os.fstat(descriptor).st_size
    if size == 0:
        return None
    offset, other = rng.randrange(size), rng.randrange(size) // PAGE * PAGE
    page = offset // PAGE * PAGE
    first, second = os.pread(descriptor, PAGE, page), os.pread(descriptor, PAGE, other)
    if kind == "bit" and offset - page < len(first):
        os.pwrite(descriptor, bytes([first[offset - page] ^ 1 << rng.randrange(8)]), offset)
    elif kind == "zeroed page" and any(first):
        os.pwrite(descriptor, bytes(len(first)), page)
    elif kind == "swapped pages" and first != second and len(first) == len(second):
        os.pwrite(descriptor, second, page)
        os.pwrite(descriptor, first, other)
        return f"{kind} at {page} and {other}"
    elif kind == "truncation":
        os.ftruncate(descriptor, offset)
    else:
        return None
    return f"{kind} at {offset}"


def ruin(path: pathlib.Path) -> None:
    """Overwrites the first two pages, which no file survives."""
    with open(path, "r+b") as file:
        file.write(b"\xff" * min(path.stat().st_size, 2 * PAGE))


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def forge(member: Member, old: bytes, new: bytes) -> None:
    """Replaces the end of a stored pair and corrects its record's checksum, as if the member had written wrong data.

    Only a comparison with other members can find that. `old` ends with the value of a pair without a lease,
    which must be too short to be compressed."""
    assert len(old) == len(new)
    content = store(member).read_bytes()
    places = [match.start() for match in re.finditer(re.escape(old), content)]
    assert places, "the value is not in the store's file"
    with store(member).open("r+b") as file:
        for place in places:
            end = place + len(old)
            # A CRC is linear, so the rest of the record does not matter.
            checksum = int.from_bytes(content[end:end + 4], "little") ^ crc32c(old) ^ crc32c(new)
            os.pwrite(file.fileno(), new + checksum.to_bytes(4, "little"), place)


def allow_repairs(member: Member) -> None:
    """Lifts the rate limit."""
    (folder(member) / "REPAIR-HISTORY").unlink(missing_ok=True)


def get(member: Member, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://{member.endpoint}{path}", timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def metrics(member: Member) -> dict[str, float]:
    rows = (line.rsplit(" ", 1) for line in get(member, "/metrics")[1].splitlines()
            if line.startswith("martlet_"))
    return {name: float(value) for name, value in rows}


def repairs(member: Member) -> dict[str, int]:
    """The repairs by cause, according to the metrics."""
    return {name.split('"')[1]: int(value) for name, value in metrics(member).items()
            if name.startswith("martlet_repairs_total") and value}


def logged(member: Member, text: str, offset: int = 0) -> list[dict]:
    """The complete log lines after `offset` that contain the text."""
    with open(member.log_path, "rb") as file:
        file.seek(offset)
        return [json.loads(line) for line in file
                if text.encode() in line and line.startswith(b"{") and line.endswith(b"\n")]
