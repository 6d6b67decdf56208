"""The content of the archive; release/test_empty_root.py runs it. The long form installs Debian 12, and makes the
Containerfile's images there."""

import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tarfile

import pytest

import monitoring
from harness import ROOT, Member
from support import artifacts
from test_package import output
from test_version import VERSION

PROGRAMS = ["martlet", "martletctl", "martletutl"]
CONTAINERFILE = ROOT / "Sources/Packaging/Containerfile"
root_only = pytest.mark.skipif(os.geteuid() != 0, reason="only root may change the root directory")
release, unpacked = artifacts.release, artifacts.unpacked


def test_files_belong_to_root(release):
    with tarfile.open(artifacts.only(release, "martlet-*-linux-*.tar.gz")) as file:
        assert all(member.uname == "root" and not member.mode & 0o022 for member in file)


def test_programs_are_static_and_position_independent(unpacked):
    assert unpacked.name.startswith(f"martlet-{VERSION}-linux-")
    for program in PROGRAMS:
        headers = output("readelf", "--dynamic", "--segments", "--wide", unpacked / "bin" / program)
        assert "NOW PIE" in headers and "GNU_RELRO" in headers
        assert not re.search(r"NEEDED|INTERP|TEXTREL| RWE ", headers)


def test_everything_linked_has_its_licence(unpacked):
    found = {folder.name for folder in (unpacked / "share/doc/martlet/licences").iterdir()}
    assert {"swift", "swift-nio", "swift-nio-ssl", "libssl-dev", "libnghttp2-dev", "liblmdb-dev"} <= found
    assert "libexpat1-dev" in found
    assert "hdrhistogram-swift" not in found


def test_alert_rules_and_dashboard_are_included(unpacked):
    monitoring.assert_installed(unpacked / "share")


def test_shells_take_the_completions(unpacked):
    share = unpacked / "share"
    for program in PROGRAMS:
        output("bash", "-n", share / f"bash-completion/completions/{program}")
        output("zsh", "-n", share / f"zsh/site-functions/_{program}")
        output("fish", "--no-execute", share / f"fish/vendor_completions.d/{program}.fish")
    offered = output("fish", "--no-config", "-c", f"source {share}/fish/vendor_completions.d/martlet.fish\n"
                     "complete --do-complete 'martlet --data-d'")
    assert offered.startswith("--data-dir\t")


def serve_and_ask(system: pathlib.Path, prefix: list[str], programs: str) -> None:
    """Runs a member and its client below `system`; `prefix` is the command that goes there."""

    class Inside(Member):
        def command(self) -> list[str]:
            return [*prefix, f"{programs}/martlet",
                    *(flag.replace(str(system), "") for flag in super().command()[1:])]

    with Inside("martlet", data_dir=str(system / "var/lib/martlet")) as member:
        for words, said in (["put", "greeting", "hello"], "OK\n"), (["get", "greeting"], "greeting\nhello\n"):
            done = subprocess.run([*prefix, f"{programs}/martletctl", f"--endpoints={member.endpoint}", *words],
                                  capture_output=True, text=True, timeout=60)
            assert done.stdout == said, done


@pytest.fixture(scope="module")
def debian(tmp_path_factory) -> pathlib.Path:
    """Debian 12 with its essential packages alone, from where this machine gets its own."""
    system = tmp_path_factory.mktemp("debian") / "system"
    artifacts.install_debian("bookworm", system)
    yield system
    shutil.rmtree(system)


@root_only
@pytest.mark.skipif("MARTLET_LONG" not in os.environ or not shutil.which("debootstrap"),
                    reason="installs Debian, with debootstrap")
def test_the_image_of_the_containerfile(unpacked, debian):
    """Its last stages, step by step; what the first one makes is there."""
    environment = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
    user, entry = "root", []
    steps = "".join(re.split(r"^FROM .*\n", CONTAINERFILE.read_text(), flags=re.M)[2:])
    for step in filter(None, steps.splitlines()):
        word, _, rest = step.partition(" ")
        match word:
            case "COPY" if not rest.startswith("--from"):
                source, target = rest.split()
                shutil.copytree(ROOT / source, debian / target[1:])
            case "COPY":
                assert rest == "--from=build /programs /usr/local"
                shutil.copytree(unpacked, debian / "usr/local", dirs_exist_ok=True)
            case "RUN": output("chroot", debian, "sh", "-c", rest)
            case "ENV": environment.update([rest.split("=", 1)])
            case "USER": user = rest
            case "ENTRYPOINT": entry = shlex.split(rest.strip("[]"))
            case _: assert word in ("VOLUME", "EXPOSE", "WORKDIR", "CMD"), step
    # The stages share one root here, and the last one would take this directory for a mounted volume.
    shutil.rmtree(debian / "bitnami")
    # What HyperShift's scripts need.
    assert output("chroot", debian, "/bin/bash", "-c", "/usr/bin/etcd --version | grep etcd | awk '{ print $1 }'") == "etcd\n"
    assert entry == ["martlet"] and environment["ETCD_DATA_DIR"].startswith("/var/lib/martlet/")
    serve_and_ask(debian, ["chroot", f"--userspec={user}", str(debian), "env", *map("=".join, environment.items())],
                  "/usr/local/bin")
