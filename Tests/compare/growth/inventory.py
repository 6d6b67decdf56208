"""Finds the commands, RPCs and calls of the console that no case has measured."""

import re

from harness import ROOT

from growth import rpc

# A name without a program or a service is a command of martletctl. A name also stands for its subcommands and methods.
OMITTED = {
    "its work does not depend on the data": """
        lease grant, endpoint health, endpoint status, slow, move-leader, cluster schema, setting, limit remove, alarm,
        downgrade, standby status, auth, user passwd, certificate renew, authority certificate, authority recovery-key,
        authority retire, completion, options, version, member can-stop, member list, member promote, member remove,
        member update, martletutl completion, martletutl version, martletutl key, martletutl confirm-move,
        martletutl resync, martletutl set-aside,
        Cluster/MemberRemove, Cluster/MemberUpdate, Cluster/MemberList, Cluster/MemberPromote, Members, Settings,
        Maintenance/Alarm, Maintenance/Status, Maintenance/MoveLeader, Maintenance/Downgrade, Auth/AuthEnable,
        Auth/AuthDisable, Auth/AuthStatus, Auth/UserChangePassword, Passwords, Permissions, Load/Slow, Mismatches,
        Credentials/SetRecoveryKey, Credentials/RetireAuthorities, Credentials/RotateAuthorities, Enrollment/Authority,
        Enrollment/RenewCertificate, Standby/StandbyStatus, History/RevisionAt,
        console about, console cluster, console disarm, console keyRevision, console delete, console slow,
        console settings, console undoOptions, console rights""",
    "it makes a few calls that other cases measure": """
        put, lease keep-alive, lock, elect, member add, member replace, member invite, user add, user delete,
        user certificate, user grant-role, user revoke-role, role add, role delete, role grant-permission,
        role revoke-permission, authority rotate, Enrollment/Join, console status, console backup, console top""",
    "it is another name of a measured command": "snapshot restore, snapshot status, martletutl snapshot hashkv",
    "`standby promote` calls it, but the metrics do not show that": "Standby/Promote",
    "it is a benchmark with fixed sizes": "check",
}


def offered() -> set[str]:
    commands = re.findall(r"^#+ (martlet[cu]tl .+)$", (ROOT / "Sources/Guides/command-reference.md").read_text(), re.MULTILINE)
    calls = [name for file in (ROOT / "Sources/Client/Console").glob("*.swift")
             for name in re.findall(r'"(\w+)"(?::|\] =) \.(?:call|stream)\b', file.read_text())]
    return {*(name.removeprefix("martletctl ") for name in commands), *(f"console {name}" for name in calls), *rpc.METHODS}


def begins_with(name: str, start: str) -> bool:
    return name == start or name.startswith((f"{start} ", f"{start}/"))


def unaccounted(measured: set[str]) -> list[str]:
    """`measured` has whole command lines."""
    lines = {line.removeprefix("martletctl ") for line in measured}
    omitted = {name.strip() for text in OMITTED.values() for name in text.split(",")}
    return sorted(name for name in offered() if not any(begins_with(line, name) for line in lines)
                  and not any(begins_with(name, start) for start in omitted))
