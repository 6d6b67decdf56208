"""The Debian package: built of the programs that are there, looked into, installed in the place of etcd's, run as its unit
runs it, and removed."""

import configparser
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys

import pytest

import monitoring
import service_workload
import unit_filter
from cluster_load import eventually
from harness import ROOT
from hidden_network import Networks
from managed import ManagedCluster
from support import artifacts
from test_guides import binaries, run_page

PROGRAMS = ["martlet", "martletctl", "martletutl"]
UNIT = "usr/lib/systemd/system/martlet.service"
PACKAGE_SECONDS = 300
release = artifacts.release


def output(*command) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=PACKAGE_SECONDS)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


@pytest.fixture(scope="module")
def package(release) -> pathlib.Path:
    """The path of the package."""
    return artifacts.only(release, "*.deb")


@pytest.fixture(scope="module")
def root(package, tmp_path_factory) -> pathlib.Path:
    """What is in the package."""
    folder = tmp_path_factory.mktemp("root")
    output("dpkg-deb", "--extract", package, folder)
    return folder


def unit(root: pathlib.Path) -> dict[str, list[str]]:
    """The settings of the unit's service, several of one name in their order."""
    return unit_filter.settings(root / UNIT)


def test_the_package_says_what_it_is(package):
    version = re.search(r"martlet Version: (\S+)", output(binaries() / "martlet", "version"))[1]
    architecture = output("dpkg", "--print-architecture").strip()
    assert package.name == f"martlet_{version}_{architecture}.deb"
    control = configparser.ConfigParser()
    control.read_string("[package]\n" + output("dpkg-deb", "--field", package))
    fields = control["package"]
    assert (fields["Package"], fields["Version"]) == ("martlet", version)
    depends = dict(re.findall(r"(\S+)(?: \(>= (\S+)\))?(?:, |$)", fields["Depends"]))
    assert {"adduser", "libc6", "liblmdb0", "libnghttp2-14", "libprotobuf-c1"} <= depends.keys()
    assert {"libexpat1", "ca-certificates"} <= depends.keys()
    # What Debian 12 came with lacks a function that is called; a library of its updates has it.
    oldest = depends["libnghttp2-14"]
    for release, is_enough in (("1.52.0-1", False), ("1.52.0-1+deb12u2", True)):
        done = subprocess.run(["dpkg", "--compare-versions", release, "ge", oldest])
        assert (done.returncode == 0) == is_enough, oldest
    assert output("dpkg-deb", "--ctrl-tarfile", package) != ""
    # Debian's packages of etcd and this one exclude each other, and who needs one of them is served by this one.
    assert fields["Conflicts"] == fields["Replaces"] == "etcd-server, etcd-client"
    assert re.fullmatch(r"etcd-server \(= 3\.[\d.]+\), etcd-client \(= 3\.[\d.]+\)", fields["Provides"])


def test_files_belong_to_root_and_cannot_be_written_by_others(package):
    for line in output("dpkg-deb", "--contents", package).splitlines():
        mode, owner = line.split()[:2]
        assert owner == "root/root", line
        assert mode[0] == "l" or mode[5] == mode[8] == "-", line


def test_lintian_has_no_errors_or_warnings(package):
    # Only the tests build the package without compression.
    output("lintian", "--fail-on=error,warning", "--suppress-tags",
           "uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball", package)


def test_alert_rules_and_dashboard_are_installed(root):
    monitoring.assert_installed(root / "usr/share")


def test_links_of_the_installed_pages_work(root):
    documents = root / "usr/share/doc/martlet"
    assert (documents / "README.md").is_file() and (documents / "Sources/Guides/operations.md").is_file()
    for page in documents.rglob("*.md"):
        text = re.sub(r"^ *```.*?^ *```$", "", page.read_text(), flags=re.M | re.S)
        for target in re.findall(r"\]\(([^)\s#]+)[^)\s]*\)", text):
            assert "://" in target or (page.parent / target).is_file(), f"{page}: {target}"


def test_programs_need_nothing_of_the_toolchain(root):
    home = root / "usr/lib/martlet"
    for program in PROGRAMS:
        assert (root / "usr/bin" / program).resolve() == home / program
    for file in home.iterdir():
        for line in output("ldd", file).splitlines():
            path = re.search(r"=> (\S+) \(", line)
            assert "not found" not in line, f"{file.name}: {line}"
            if path:
                assert path[1].startswith((str(home), "/lib/", "/usr/lib/")), f"{file.name}: {line}"


def test_there_is_no_icu(root):
    """Its data takes more space than all else. It comes with Foundation, of which the programs need only FoundationEssentials."""
    home = root / "usr/lib/martlet"
    assert not list(home.glob("*ICU*")) and not (home / "libFoundation.so").exists()
    for program in PROGRAMS:
        assert not re.search(r"ICU|libFoundation(?!Essentials)", output("ldd", home / program)), program


def test_manual_pages_have_every_flag(root):
    for program in PROGRAMS:
        page = root / f"usr/share/man/man1/{program}.1.gz"
        text = output("zcat", page).replace("\\-", "-")
        help_text = output(root / "usr/bin" / program, "--help")
        flags = set(re.findall(r"--[a-z][a-z-]+", help_text))
        assert flags and flags <= set(re.findall(r"--[a-z][a-z-]+", text)), program


def test_bash_takes_the_completions(root):
    for program in ("martletctl", "martletutl", "etcd", "etcdctl", "etcdutl"):
        file = root / "usr/share/bash-completion/completions" / program
        said = output("bash", "-ec", f"source {file}; complete -p {program}")
        assert said.rstrip().endswith(program)


def test_systemd_takes_the_unit(root, tmp_path):
    """systemd-analyze finds unknown settings, bad values and a program that is not there."""
    text = (root / UNIT).read_text()
    copy = tmp_path / "martlet.service"
    copy.write_text(text.replace("=/usr/bin/martlet ", f"={root}/usr/bin/martlet "))
    output("systemd-analyze", "verify", "--man=no", copy)
    copy.write_text(text)
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", copy], capture_output=True,
                          timeout=60)
    assert pathlib.Path("/usr/bin/martlet").exists() or done.returncode != 0
    assert unit(root)["Type"] == ["notify"]


def test_the_filter_of_the_unit_kills(root):
    def exit_code(call: str) -> int:
        program = f"import ctypes; ctypes.CDLL(None).{call}(0, 0, 0)"
        return subprocess.run(unit_filter.command(root / UNIT, sys.executable, "-c", program), timeout=60).returncode

    assert exit_code("getpid") == 0
    assert exit_code("mincore") == -signal.SIGSYS


def test_a_cluster_runs_under_the_filter_of_the_unit(root, tmp_path):
    service_workload.run_cluster(root, tmp_path)


def test_init_and_join_run_under_the_filter_of_the_unit(root):
    """With the variables of the unit, and the default name and address. They run in a network of their own."""
    with Networks() as networks, ManagedCluster(0) as cluster:
        cluster.prefix = networks.inside(networks.members)
        for name in "ab":
            member = cluster.member(name, cluster.invite() if name == "b" else None)
            arguments = ["join", member.token, "--name=b"] if member.token else ["init"]
            arguments += [f"--client-port={member.port}", f"--peer-port={member.peer_port}"]
            # The unit does not allow listing the interfaces, so the address comes from the route.
            Networks.ip("-n", networks.members, "route", "replace", "default", "via", f"{networks.MEMBERS}.1")
            member.prefix = [*cluster.prefix, "env", f"ETCD_DATA_DIR={member.data}"]
            member.start(command=unit_filter.command(root / UNIT, root / "usr/bin/martlet", *arguments))
            assert f"--address={networks.MEMBERS}.11" in (member.data / "settings").read_text()
        eventually("the administrator's file is rewritten", lambda: f":{member.port}" in cluster.admin_config.read_text())
        assert cluster.roles() == sorted([(socket.gethostname().partition(".")[0], "voter"), ("b", "voter")])


def test_a_take_over_runs_under_the_filter_of_the_unit(root, tmp_path_factory):
    # The path must be short enough for a socket.
    service_workload.run_take_over(root, tmp_path_factory.mktemp("etcd"))


def test_backups_run_under_the_filter_of_the_unit(root, tmp_path):
    service_workload.run_backups(root, tmp_path)


def test_settings_of_etcd_hold_too(root):
    """Those of Martlet come later, and so win."""
    settings = unit(root)
    assert settings["EnvironmentFile"] == ["-/etc/default/etcd", "-/etc/default/martlet"]
    assert settings["ExecStart"] == ["/usr/bin/martlet $DAEMON_ARGS"]
    assert settings["ExecStartPre"] == ["+/bin/sh /usr/share/martlet/check-etcd-data"]
    assert settings["Alias"] == ["etcd.service"]


def offered_settings(root: pathlib.Path) -> list[str]:
    """What /etc/default/martlet has as comments, to be taken in."""
    found = re.findall(r"^#(ETCD_[A-Z_]+=\S+)$", (root / "etc/default/martlet").read_text(), re.M)
    assert found
    return found


def test_variables_of_the_defaults_are_flags(root):
    names = [setting.partition("=")[0] for setting in offered_settings(root)]
    help_text = output(root / "usr/bin/martlet", "--help")
    for name in names:
        flag = "--" + name.removeprefix("ETCD_").lower().replace("_", "-")
        assert f"  {flag} " in help_text, name


PAGE = """
```sh
dpkg --force-unsafe-io --no-triggers --install PACKAGE
getent passwd martlet
stat --format '%U %a' /var/lib/martlet
test "$(stat --format %a /etc/default/martlet)" = 640
# The programs have the names of etcd's, whose packages are gone.
! dpkg-query --show --showformat='${db:Status-Status}\n' etcd-server etcd-client | grep -x installed
etcd --version
etcdctl version
etcdutl version
ls -L /usr/share/man/man1/etcdctl.1.gz
bash -c 'source <(etcdctl completion bash); complete -p etcdctl'
bash -c 'source <(etcdutl completion bash); complete -p etcdutl'
```

```text
etcd Version: 3...
etcdctl version: 3...
etcdutl version: 3...
```

```sh background
export ENVIRONMENT
exec setpriv --reuid=martlet --regid=martlet --init-groups --no-new-privs EXECUTABLE # martlet
```

```sh
etcdctl put installed yes
etcdctl get --print-value-only installed
find /var/lib/martlet -mindepth 1 -maxdepth 1 -user martlet -perm 0700 -printf '%f\\n'
```

```text
OK
yes
data
```

<!-- stop 10.0.0.100 -->

```sh
dpkg --no-triggers --purge martlet
ls -d /var/lib/martlet/data
! ls /usr/bin/martlet /etc/default/martlet /usr/lib/martlet 2>/dev/null
! ls -l /usr/bin/etcd /usr/bin/etcdctl /usr/bin/etcdutl 2>/dev/null
```
"""


# What the guide to operations says, without systemd.
PAGE_OF_DEBIANS_ETCD = """
```sh
install --directory --owner=etcd --group=etcd --mode=0700 /var/lib/etcd
```

```sh background
exec setpriv --reuid=etcd --regid=etcd --init-groups env ETCD_NAME=here ETCD_DATA_DIR=/var/lib/etcd/default /usr/bin/etcd # etcd
```

```sh
etcdctl put kept yes
```

<!-- stop 10.0.0.100 -->

```sh
dpkg --force-unsafe-io --no-triggers --install PACKAGE
check='sh /usr/share/martlet/check-etcd-data'
if env ENVIRONMENT $check 2>refusal; then exit 1; fi
grep 'would start empty' refusal
env ENVIRONMENT DAEMON_ARGS=--data-dir=/srv/etcd $check
mv /var/lib/etcd/default /var/lib/martlet/data
chown -R martlet: /var/lib/martlet
env ENVIRONMENT $check
```

```sh background
export ENVIRONMENT
exec setpriv --reuid=martlet --regid=martlet --init-groups --no-new-privs EXECUTABLE # martlet
```

```sh
etcdctl get --print-value-only kept
etcdctl member list
```

```text
yes
..., started, here, ...
```
"""


# In the place of systemd, a script records the requests. Its restart never ends, like that of a member without a quorum.
PAGE_OF_AN_UPGRADE = """
```sh
dpkg --force-unsafe-io --no-triggers --install PACKAGE
systemctl --root=/ --quiet enable martlet
ls /etc/systemd/system/etcd.service
mount -t tmpfs run /run
mkdir -p /run/systemd/system
rm /usr/bin/systemctl
printf '#!/bin/sh\\necho "$*" >>/run/requests\\n[ "$1" != try-restart ] || exec sleep 1000\\n' >/usr/bin/systemctl
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod +x /usr/bin/systemctl /usr/sbin/policy-rc.d
dpkg --force-unsafe-io --no-triggers --install PACKAGE
grep daemon-reload /run/requests
test -z "$(grep restart /run/requests)"
```

```sh
rm /usr/sbin/policy-rc.d
# The same script, with a shorter wait.
sed -E 's/^(restart_seconds=).*/\\15/' /var/lib/dpkg/info/martlet.postinst >postinst
DPKG_MAINTSCRIPT_PACKAGE=martlet sh postinst configure 0.2.0
grep restart /run/requests
```

```text
martlet.service is not ready yet; ...
try-restart martlet.service
```

```sh
dpkg --no-triggers --remove martlet
grep stop /run/requests
test -z "$(find /etc/systemd/system -lname '*martlet*')"
```

```text
stop martlet.service
```
"""


def run_with_package(text: str, package, root, folder, defaults: list[str]) -> None:
    """`defaults` are the settings in /etc/default/martlet."""
    settings = unit(root)
    page = folder / "package.md"
    page.write_text(
        text.replace(" PACKAGE", f" {package}")
        .replace("ENVIRONMENT", " ".join([*settings["Environment"], *defaults]))
        .replace("EXECUTABLE", settings["ExecStart"][0]))
    done = run_page(page)
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may install packages and make users")
def test_it_goes_on_with_the_data_of_debians_etcd(package, root, tmp_path):
    run_with_package(PAGE_OF_DEBIANS_ETCD, package, root, tmp_path, ["ETCD_NAME=here"])


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may install packages and make users")
def test_installed_it_runs_as_its_unit_says(package, root, tmp_path):
    settings = unit(root)
    assert settings["User"] == settings["Group"] == ["martlet"]
    run_with_package(PAGE, package, root, tmp_path, offered_settings(root))


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may install packages and make users")
def test_an_upgrade_obeys_policy_and_does_not_wait_for_a_quorum(package, root, tmp_path):
    run_with_package(PAGE_OF_AN_UPGRADE, package, root, tmp_path, [])
