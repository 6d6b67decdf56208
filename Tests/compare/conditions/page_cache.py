"""Loads one server's files into the page cache or evicts them, and counts its reads from the disk."""

import ctypes
import os
import pathlib

from conditions.errors import Unsupported

SYS_PROCESS_MADVISE = 440
MADV_PAGEOUT = 21
# The kernel shortens a request to less than 2 GiB.
ADVICE_BYTES_MAX = 1 << 30
libc = ctypes.CDLL(None, use_errno=True)


def load(path: pathlib.Path) -> None:
    with path.open("rb") as file, open(os.devnull, "wb") as sink:
        while os.sendfile(sink.fileno(), file.fileno(), None, ADVICE_BYTES_MAX):
            pass


def evict_files(directory: pathlib.Path) -> None:
    """Evicts the pages that no process has mapped."""
    for path in directory.rglob("*"):
        try:
            descriptor = os.open(path, os.O_RDONLY)
        except FileNotFoundError:
            continue
        try:
            os.fsync(descriptor)
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        finally:
            os.close(descriptor)


def evict_mappings(pid: int, directory: pathlib.Path) -> None:
    """Evicts the pages of files in the directory that the process has mapped."""
    process = os.pidfd_open(pid)
    try:
        for line in pathlib.Path(f"/proc/{pid}/maps").read_text().splitlines():
            if f" {directory.resolve()}/" not in line:
                continue
            start, end = (int(address, 16) for address in line.split()[0].split("-"))
            for address in range(start, end, ADVICE_BYTES_MAX):
                span = (ctypes.c_size_t * 2)(address, min(ADVICE_BYTES_MAX, end - address))
                if libc.syscall(SYS_PROCESS_MADVISE, process, span, ctypes.c_size_t(1),
                                MADV_PAGEOUT, 0) < 0:
                    raise Unsupported(f"process_madvise: {os.strerror(ctypes.get_errno())}")
    finally:
        os.close(process)


def disk_reads(pid: int) -> dict[str, float]:
    """The totals since the process started."""
    lines = pathlib.Path(f"/proc/{pid}/io").read_text().splitlines()
    counters = dict(line.split(": ") for line in lines)
    after_name = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return {"read_mb": int(counters["read_bytes"]) / 1e6, "major_faults": int(after_name[9])}
