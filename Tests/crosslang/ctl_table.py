"""The table of commands and flags: what martletctl has of etcdctl's, made by running the tools.

`python ctl_table.py` prints Sources/Programs/martletctl/README.md; test_martletctl_table.py checks that it
is up to date."""

import functools
import os
import pathlib
import re
import subprocess

from harness import ETCD_FOLDERS, etcd_program

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASES = list(ETCD_FOLDERS)

SCRIPT = "a short, self-contained script that also completes flag values"
PROGRESS = "progress is shown only on a terminal, on standard error"
WHOLE_ANSWER = "-w protobuf prints the whole response, not only its header"
TXN = "text in 'single quotes' is kept whole (etcdctl truncates it); `lease` comparisons work and an unknown " \
      "operator is an error (etcdctl panics in both cases)"

# Why something differs or is missing: a command, or a command and a flag; for all releases, or for
# those that are named.
REASONS: dict[str, str | dict[str, str]] = {
    **{f"completion {shell}": SCRIPT for shell in ("bash", "zsh", "fish", "powershell")},
    "migrate": "martletctl does not migrate etcd 2 stores",
    "version": "an additional line shows martletctl's own version",
    "snapshot restore": "runs martletutl, which raises the revision by default",
    "snapshot restore --initial-memory-map-size": "accepted and ignored",
    "snapshot save": "shows a progress bar on a terminal instead of log lines; the file has mode 600 and is "
                     "renamed when it is complete; `-` is the standard output; without a quorum, it saves FILE.stale and fails",
    "del": "a range without `--range` is an error on a terminal, and elsewhere is deleted after a warning and two seconds, as in 3.7",
    "defrag --data-dir": "runs martletutl",
    "txn": {"3.4": f"{TXN}; -w json names responses as 3.5 does", "3.5": TXN},
    "user get": "--detail with -w json prints only JSON, without text lines in between",
    "alarm disarm": "-w fields works (etcdctl panics when there is no alarm)",
    "auth status": {"3.5": "also supports -w fields"},
    "watch": "resumes automatically when a member fails or restarts; `ETCD_WATCH_REVISION` is the event's revision (etcdctl: the store's)",
    "lock": "the command is ended when the lock is lost or martletctl is killed, gets martletctl's SIGTERM, and has martletctl's standard input; "
            "exits with its status (3.4: 1), or with 128 plus the number of the signal that ended it (etcdctl: 255)",
    "elect": "exits with 1 when the leadership is lost",
    "endpoint status": "with Martlet, -w table and -w json also show the live, history and free space; -w fields prints RaftTerm once, as in 3.7.2",
    "endpoint health": {
        "3.4": "healthy endpoints are reported on standard output, as in 3.5, and in the order given",
        "3.5": "endpoints are reported in the order given",
    },
    "member list": {
        "3.4": "-w json --hex prints IDs in hexadecimal, as in 3.5, and marks learners",
        "3.5": "-w json --hex marks learners",
    },
    "lease list": WHOLE_ANSWER,
    "lease grant": WHOLE_ANSWER,
    "lease timetolive": WHOLE_ANSWER,
    "lease keep-alive": f"{WHOLE_ANSWER}; continues if the server recovers before the lease "
                        "expires (etcdctl prints `expired or revoked` and exits with 0)",
    "get --count-only": {"3.5": "also supports -w json"},
    "make-mirror": "sends transactions of one or more revisions instead of single puts, and retries while the "
                   "destination is unavailable; fails if the destination has keys that the source lacks",
    "check perf": PROGRESS,
    "check datascale": PROGRESS,
    "--debug": "prints the log of Martlet's client library",
    "--discovery-srv": "also applies to `endpoint` and `snapshot save` (etcdctl uses 127.0.0.1:2379)",
    "--insecure-discovery": "it is an error if no endpoint remains (etcdctl uses 127.0.0.1:2379)",
    "--keepalive-time": "values below 10 s are raised to 10 s, as in the Go client",
}

# What is worth saying of what is the same, or of what only martletctl has.
NOTES = {
    "console": "a web console for keys, members, leases and users ([guide](../../Guides/console.md))",
    "snapshot save --allow-stale": "accepts the snapshot of a standby, or of a member without a quorum",
    "snapshot status": "runs martletutl, which must be in the same directory or in PATH",
    "alarm resolve": "keeps one member's data when no majority agrees ([guide](../../Guides/repair.md#a-member-is-corrupt))",
    "scrub": "verifies all files of a member; exits with 1 if it finds damage ([guide](../../Guides/repair.md))",
    "member add --read-replica": "adds a permanent non-voter that serves the whole API ([guide](../../Guides/operations.md#add-a-read-replica))",
    "limit set": "limits the space of a prefix, or the load of a user or a role ([guide](../../Guides/limits.md))",
    "elect --ttl": "how long a killed leader keeps the leadership",
    "lock --ttl": "also takes a duration, such as 1h30m or 7d",
    "user passwd": "fails for a user who was created without a password (etcdctl reports success)",
    "apply": "makes users, roles, limits and settings match a file ([guide](../../Guides/sharing.md))",
    "cluster export": "writes users, roles, limits and settings as a file for `apply`",
    "cluster schema": "prints the JSON Schema of such files",
    "setting list": "lists the cluster's settings, with each member's value and its source",
    "setting set": "changes a setting of all members, without a restart ([guide](../../Guides/configuration.md#cluster-settings))",
    "setting unset": "returns all members to the default of a setting",
    "certificate list": "lists the client certificates of a managed cluster ([guide](../../Guides/credentials.md))",
    "certificate renew": "renews the client's own certificate when that is due",
    "certificate revoke": "revokes certificates by serial number, user or file",
    "token list": "lists the join tokens",
    "token revoke": "revokes one join token, or all",
    "authority status": "shows the certificate authorities, and who still uses an old one",
    "authority certificate": "prints the trusted client authorities",
    "authority rotate": "replaces both authorities ([guide](../../Guides/credentials.md#rotate-the-authorities))",
    "authority retire": "completes a rotation",
    "authority recovery-key": "lets a restore or a standby keep the authorities ([guide](../../Guides/restore.md#keep-the-authorities))",
    "limit list": "lists the limits with their use",
    "limit remove": "removes the limit of a prefix, a user or a role",
    "standby status": "shows how far a standby has followed its backup; exits with 1 on a problem ([guide](../../Guides/standby.md))",
    "standby promote": "makes a standby a writable cluster of one ([guide](../../Guides/standby.md#promote-it))",
    "member invite": "prints a token for `martlet join` ([guide](../../Guides/cluster.md))",
    "member can-stop": "whether the others keep a quorum without a member; exits with 0 or 1 ([guide](../../Guides/operations.md#restart-a-member))",
    "member replace": "removes a dead member and prepares for its successor ([guide](../../Guides/operations.md#replace-a-machine))",
    "status": "a verdict on the cluster, with the remedy for each problem; exits with 0, 1 or 2 ([guide](../../Guides/monitoring.md#cluster-status))",
    "top": "live rates per member: reads, writes and applied entries per second, and replication lag; with `--by`, the heaviest clients, users, prefixes or methods ([guide](../../Guides/troubleshooting.md#find-the-source-of-the-load))",
    "debug bundle": "the status, settings, metrics and load of all members in one file ([guide](../../Guides/troubleshooting.md#report-a-bug))",
    "slow": "recent slow requests, with their clients and where the time went ([guide](../../Guides/troubleshooting.md#slow-requests))",
    "get --stream": "as in 3.7", "member list --consistency": "as in 3.6", "options": "as in 3.7",
    "downgrade validate": "as in 3.6", "downgrade enable": "as in 3.6", "downgrade cancel": "as in 3.6",
    "--auth-jwt-token": "as in 3.7", "--max-recv-bytes": "as in 3.6",
    "--max-request-bytes": "as in 3.6, but without a default limit",
    "get --min-mod-rev": "as in 3.6", "get --max-mod-rev": "as in 3.6",
    "get --min-create-rev": "as in 3.6", "get --max-create-rev": "as in 3.6",
    "get --decode": "shows Kubernetes objects as text, and indents JSON",
    "get --proto": "names all fields of Kubernetes objects with a protobuf descriptor set",
    "get --tree": "shows all keys, or those with the given prefix, as a tree split at slashes",
    "get --ttl": "shows the remaining time to live of each key",
    "put --ttl": "attaches the key to a new lease with this time to live",
    "ls": "lists the keys and subdirectories of a directory",
    "history": "shows the changes to a key or a prefix since the last compaction, with times and authors",
    "get --at": "reads at a time instead of a revision ([guide](../../Guides/keys.md#times))",
    "watch --at": "starts after a time", "make-mirror --at": "starts after a time",
    "endpoint hashkv --at": "hashes up to a time",
    "edit": "edits a value in `$EDITOR` and saves it unless the key was modified concurrently",
    "search": "searches keys and values; exits with 1 if there is no match",
    "diff": "compares a prefix with an earlier revision, another prefix, a file or a directory",
    "undo": "returns the keys of a prefix to an earlier time or revision, from the history or a backup ([guide](../../Guides/undo.md))",
    "usage": "shows keys, bytes and stored history by prefix, largest first",
    "export": "writes keys and values as JSON, YAML or a directory with one file per key",
    "import": "reads keys and values from JSON, YAML or a directory ([guide](../../Guides/keys.md#keys-in-git))",
    "status --wait": "returns when the cluster is healthy, or fails after this time",
    "import --dry-run": "shows the changes without applying them",
    "--config": "reads global flags from a YAML file ([guide](../../Guides/authentication.md#the-configuration-file-of-martletctl))",
    "user certificate": "issues a client certificate in a cluster created by `martlet init`",
    "cp": "copies a key or a directory",
    "mv": "moves a key or a directory",
    "--text": "prints keys and values in JSON as text instead of base64; invalid UTF-8 remains base64, in fields "
              "whose names end with `_base64`",
    "make-mirror --delete": "deletes the destination's keys that the source lacks", "make-mirror --merge": "keeps those keys",
    "make-mirror --rev": "as in 3.6", "make-mirror --max-txn-ops": "as in 3.6",
}

NOT_THERE = "–"

# How the tools differ everywhere.
GENERAL = [
    "A member's name is accepted in the place of its ID. `member list` marks read replicas.",
    "A usage error is printed once; etcdctl prints it twice. The help texts are worded differently.",
    "An unsupported output format is rejected before the command runs. etcdctl "
    "rejects it afterwards.",
    "A failed call prints only `Error: ...`, without etcdctl's JSON log line. A second line, in parentheses, "
    "may explain why the connection failed.",
    "Setting a flag and its environment variable together is an error, with the same message as in etcdctl 3.4.",
    "An invalid value in an environment variable is an error. etcdctl ignores the variable.",
    "Too many arguments are an error, as in `put greeting hello world`. etcdctl ignores the last ones.",
    "An invalid endpoint is rejected immediately. etcdctl first waits for `--command-timeout`.",
    "If the output pipe is closed, martletctl exits with code 0. etcdctl is terminated by SIGPIPE.",
    "`txn` exits with 1 if a comparison fails and there are no failure requests, unless the program is named `etcdctl`.",
    "If the output cannot be written, the exit code is 6. etcdctl exits with 0.",
    "`snapshot` and `defrag --data-dir` do not print the deprecation warning of etcdctl 3.5.",
    "A duration may begin with a number of days, such as `7d`. `lease grant` takes a duration too.",
    "Control characters are escaped in names and messages, and on a terminal also in keys and values.",
    "A password from standard input is the whole line (etcdctl: its first word). `txn` needs its password in a flag or a variable.",
    "Certificates and keys must be files, not pipes.",
    "`del` needs `--allow-empty` for an empty key that selects all keys, unless the program is named `etcdctl`. On a terminal, `role grant-permission` warns of one.",
    "On a terminal, `watch` prints PUT and DELETE in colour, unless `NO_COLOR` is set.",
    "The input of `txn` and `watch -i` may begin with a byte order mark of UTF-8 or UTF-16. Input in UTF-16 is read to its end first.",
    "Typographic quotation marks and dashes in this input are an error where ASCII ones were clearly intended. "
    "etcdctl treats them as ordinary text.",
]


def output(binary: str, *words: str) -> str:
    environment = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
    done = subprocess.run([binary, *words], capture_output=True, text=True, env=environment,
                          timeout=60, stdin=subprocess.DEVNULL)
    return done.stdout + done.stderr


def section(text: str, title: str) -> list[str]:
    lines = text.splitlines()
    if f"{title}:" not in lines:
        return []
    rest = lines[lines.index(f"{title}:") + 1:]
    return rest[:rest.index("")] if "" in rest else rest


def commands(binary: str) -> list[str]:
    rows = section(output(binary, "--help"), "COMMANDS")
    return sorted(re.split(r"\t+|  +", row.strip())[0] for row in rows if row.startswith("\t"))


def flags(binary: str, words: list[str], title: str = "OPTIONS") -> dict[str, str]:
    """Flags and what they are when they are not given."""
    found = {}
    for line in section(output(binary, *words, "--help"), title):
        match = re.match(r"\s*(?:-(\w), )?--([\w-]+)(?:\[?=(.*?)\]?)?(?:\t|  |$)", line)
        if match and match[2] != "help":
            found[match[2]] = (match[3] or "").strip('"[]')
    return found


def surface(binary: str) -> dict[str, dict[str, str] | None]:
    """The flags of each command; of `(all)` those that every command has."""
    everywhere = flags(binary, ["get"], "GLOBAL OPTIONS")
    found = {"(all)": everywhere}
    for command in commands(binary):
        words = command.split()
        # Flags of a whole group stand among the global ones.
        of_group = {} if command == "help" else flags(binary, words, "GLOBAL OPTIONS")
        found[command] = {**({} if command == "help" else flags(binary, words)),
                          **{n: v for n, v in of_group.items() if n not in everywhere}}
    found.setdefault("help", {})
    return found


def reason(key: str, release: str) -> str:
    found = REASONS.get(key, "")
    return found.get(release, "") if isinstance(found, dict) else found


def verdict(key: str, release: str, theirs: str | None, ours: str | None) -> str:
    """One word; `theirs` and `ours` are None for what is not there."""
    if theirs is None:
        return NOT_THERE
    if ours is None:
        return "missing" if reason(key, release) else "MISSING WITHOUT A REASON"
    if reason(key, release):
        return "differs"
    return "same" if ours == theirs else "DIFFERS WITHOUT A REASON"


def why(key: str, verdicts: dict[str, str]) -> str:
    reasons = {release: reason(key, release) for release, word in verdicts.items()
               if word in ("differs", "missing")}
    if len(set(reasons.values())) > 1 or 0 < len(reasons) < sum(
            word != NOT_THERE for word in verdicts.values()):
        return "; ".join(f"{release}: {text}" for release, text in reasons.items())
    return next(iter(reasons.values()), NOTES.get(key, ""))


@functools.cache
def rows(martletctl: str) -> list[tuple[str, str, dict[str, str], str]]:
    """Command, flag, a word for each release, and why."""
    ours = surface(martletctl)
    theirs = {release: surface(etcd_program("etcdctl", release)) for release in RELEASES}
    result = []

    def add(command: str, flag: str, value) -> None:
        key = f"{'' if command == '(all)' else command} {flag}".strip()
        verdicts = {release: verdict(key, release, value(theirs[release]), value(ours))
                    for release in RELEASES}
        result.append((command, flag, verdicts, why(key, verdicts)))

    surfaces = [ours, *theirs.values()]
    known = {command for surface in surfaces for command in surface}
    for command in sorted(known, key=lambda name: (name == "(all)", name)):
        if command != "(all)":
            add(command, "", lambda surface: "" if command in surface else None)
        if command in ours:  # Else its flags are missing with it.
            for name in sorted({name for s in surfaces for name in s.get(command, {})}):
                add(command, f"--{name}", lambda surface: surface.get(command, {}).get(name))
    return result


def page(martletctl: str) -> str:
    lines = [
        "# martletctl", "",
        "martletctl is a command-line client for Martlet and etcd. It has the commands, flags, environment variables, "
        "output formats and",
        f"exit codes of etcdctl. This page compares it with Debian's etcdctl {' and '.join(RELEASES)}. Where these two "
        "differ, martletctl follows the newer.", "",
        "Do not edit this page: `Tests/crosslang/ctl_table.py` generates it by running the three programs.",
        "`Tests/crosslang/test_martletctl.py` compares their output, errors and exit codes.", "",
        "## Differences in all commands", "",
        *[f"- {text}" for text in GENERAL], "",
        "## Commands and flags", "",
        f"A dash ({NOT_THERE}) means that this release of etcdctl does not have the command or flag.", "",
        f"| command | flag | {' | '.join(RELEASES)} | notes |",
        "|---|---|" + "---|" * len(RELEASES) + "---|",
    ]
    for command, flag, verdicts, text in rows(martletctl):
        cells = [f"`{command}`", f"`{flag}`" if flag else "", *verdicts.values(), text]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    from test_martletctl import martletctl_binary
    print(page(martletctl_binary()), end="")
