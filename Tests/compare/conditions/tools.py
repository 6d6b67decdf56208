"""The programs, certificates and objects that all cases use."""

import functools
import os
import pathlib
import subprocess
import sys

import certificates
import harness
import store

from conditions.errors import Unsupported

SOURCES = pathlib.Path(__file__).parent
# Tests/install unpacks Debian's Go compiler and etcd's client here.
GO = harness.ROOT / ".build/go"


class Tools:
    """Creates its files in `folder`. `object_count` is the number of distinct Kubernetes values."""

    def __init__(self, folder: pathlib.Path, object_count: int):
        self.folder = folder
        self.driver = build_driver()
        authority = certificates.Authority(folder)
        authority.issue("member")
        authority.issue("client", common_name="root")
        # In the format of the driver's -objects.
        self.objects = folder / "objects"
        self.objects.write_bytes(b"".join(len(value).to_bytes(4, "big") + value
                                          for _, value in store.kubernetes_objects(object_count)))
        subprocess.run(["clang", "-O1", "-o", folder / "slow_sync", SOURCES / "slow_sync.c"],
                       check=True)

    @functools.cached_property
    def slow_sync(self) -> pathlib.Path:
        """The program, once it has delayed a sync on this machine."""
        program = self.folder / "slow_sync"
        probe = ("import os, sys, time; file = os.open(sys.argv[1], os.O_RDONLY); "
                 "start = time.monotonic(); os.fdatasync(file); print(time.monotonic() - start)")
        done = subprocess.run([str(program), "50000", sys.executable, "-c", probe, str(program)],
                              capture_output=True, text=True, check=False, timeout=120)
        if done.returncode != 0:
            raise Unsupported(f"syncs cannot be delayed: {done.stderr.strip()}")
        assert float(done.stdout) >= 0.05, "slow_sync does not delay syncs"
        return program

    def tls_flags(self) -> list[str]:
        """A member's flags for mutual TLS with clients and peers."""
        return [flag for side in ("--", "--peer-") for flag in (
            f"{side}cert-file={self.folder}/member.pem", f"{side}key-file={self.folder}/member.key",
            f"{side}trusted-ca-file={self.folder}/ca.pem", f"{side}client-cert-auth")]


def build_driver() -> pathlib.Path:
    compiler = next(GO.glob("usr/lib/go-*/bin/go"), None)
    if compiler is None:
        sys.exit(f"{GO} has no Go compiler; run Tests/install --all")
    # Working trees may share GO.
    program = harness.ROOT / ".build/compare-driver"
    environment = {**os.environ, "GOROOT": str(compiler.parents[1]), "GO111MODULE": "off",
                   "GOPATH": str(GO / "usr/share/gocode"), "GOCACHE": str(GO / "cache"),
                   "GOFLAGS": "-buildvcs=false"}
    subprocess.run([compiler, "build", "-ldflags=-w", "-o", program, "."], cwd=SOURCES / "driver",
                   env=environment, check=True)
    return program
