"""Hangs the calls with which a member changes its files, using the library in hung_disk.c."""

import pathlib
import queue
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import typing

from harness import Member
from typing_extensions import Self


class Site(typing.NamedTuple):
    """A kind of call. Numbers in the names of threads and files are replaced by N."""

    call: str
    thread: str
    file: str


def build_library(directory: pathlib.Path) -> pathlib.Path:
    library = directory / "hung_disk.so"
    source = pathlib.Path(__file__).with_suffix(".c")
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


class HungDisk:
    """Once `wanted` is set, the first call of each site for which it is true hangs, and appears in
    `hanging` with a connection. Closing that connection lets the call continue."""

    def __init__(self, member: Member, library: pathlib.Path):
        self.wanted: typing.Callable[[Site], bool] = lambda site: False
        self.seen: set[Site] = set()
        self.released: set[Site] = set()
        self.hanging: queue.Queue[tuple[Site, socket.socket]] = queue.Queue()
        self.directory = tempfile.mkdtemp()
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(f"{self.directory}/control")
        self.listener.listen(64)
        prefix = ["env", f"LD_PRELOAD={library}", f"HUNG_DISK_DIRECTORY={member.directory}",
                  f"HUNG_DISK_SOCKET={self.directory}/control"]
        command = member.command
        member.command = lambda: prefix + command()
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self) -> None:
        while True:
            try:
                link, _ = self.listener.accept()
            except OSError:
                return
            fields = re.sub(r"[0-9a-f]*\d[0-9a-f]*", "N", link.recv(8192).decode()).split("\t")
            if len(fields) == 3 and (site := Site(*fields)) not in self.seen and self.wanted(site):
                self.seen.add(site)
                self.hanging.put((site, link))
            else:
                link.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.listener.close()
        while not self.hanging.empty():
            self.hanging.get()[1].close()
        shutil.rmtree(self.directory)
