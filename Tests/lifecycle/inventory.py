"""Compares the programs' commands and settings with those that the operations cover."""

import json
import re

from harness import Member
from support.artifacts import output

from lifecycle.hosts import PROGRAMS
from lifecycle.operations import OPERATIONS

# A command without the name of a program is martletctl's.
IN_BEGINNINGS = "martlet init, martletutl migrate take-over"
OMITTED = {
    "changes no cluster": """
        get, ls, watch, search, export, history, diff, lease list, lease timetolive, status, top, debug bundle,
        slow, usage, endpoint hashkv, endpoint health, endpoint status, member list, member can-stop, setting list,
        limit list, alarm list, snapshot save, snapshot status, standby status, auth status,
        cluster export, cluster schema, user get, user list, role get, role list, certificate list, token list,
        authority certificate, authority status, completion bash, completion fish,
        completion powershell, completion zsh, version, martlet version, martlet gateway start,
        martlet grpc-proxy start, martletutl snapshot save, martletutl snapshot status,
        martletutl snapshot hashkv, martletutl backup list, martletutl backup verify,
        martletutl backup get, martletutl set-aside list,
        martletutl hashkv, martletutl log, martletutl db stats, martletutl db keys,
        martletutl db metadata, martletutl key generate, martletutl completion,
        martletutl version, martletutl migrate rehearse, options, downgrade validate""",
    "changes only the version that etcd's clients see": "downgrade enable, downgrade cancel",
    "returns to etcd, which the tests of the switch cover": """
        martletutl migrate revert, martletutl migrate to-etcd check, martletutl migrate to-etcd save,
        martletutl migrate to-etcd restore, martletutl migrate to-etcd verify""",
    "only writes keys and leases as an application does, which the soak test covers": """
        txn, edit, cp, mv, import, lease grant, lease keep-alive, lease revoke, lock, elect,
        make-mirror, check datascale, check perf""",
    "is another way to run a covered command":
        "apply, console, snapshot restore",
    "follows damage or a full store, which the simulator and the tests of repairs inject": """
        alarm disarm, alarm resolve, martletutl resync, martletutl set-aside restore,
        martletutl set-aside delete""",
}


def _names(*lists: str) -> set[str]:
    return {name.strip() for text in lists for name in text.split(",")} - {""}


def _offline_commands(*path: str) -> set[str]:
    section = output(PROGRAMS / "martletutl", *path, "--help").partition("SUBCOMMANDS:")[2]
    children = re.findall(r"^  ([a-z-]+) ", section, re.MULTILINE)
    return ({name for child in children for name in _offline_commands(*path, child)}
            or {" ".join(["martletutl", *path])})


def offered() -> set[str]:
    """Every command in the programs' help, and every setting that a member lists."""
    ctl, words = PROGRAMS / "martletctl", r"[a-z][a-z-]*(?: [a-z][a-z-]*)*"
    with Member("martlet") as member:
        settings = output(ctl, "--config=", f"--endpoints={member.endpoint}", "--dial-timeout=30s",
                          "--command-timeout=30s", "setting", "list", "-w", "json")
    return {*(row["name"] for row in json.loads(settings)), *_offline_commands(),
            *re.findall(rf"\n\t({words})  ", output(ctl, "--help")),
            *re.findall(rf"\n +(martlet {words})", output(PROGRAMS / "martlet", "--help"))}


def accounted_for() -> set[str]:
    return _names(IN_BEGINNINGS, *OMITTED.values(), *(each.covers for each in OPERATIONS.values()))
