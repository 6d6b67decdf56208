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

SCRIPT = "a short script of its own, which needs no other package and completes values of flags too"
PROGRESS = "progress is shown on a terminal only, on the standard error"
WHOLE_ANSWER = "-w protobuf prints the whole answer, not only its header"
TXN = "'single quotes' keep their whole text (etcdctl cuts it), `lease` compares, and an unknown " \
      "operator is an error (etcdctl panics in both)"

# Why something differs or is missing: a command, or a command and a flag; for all releases, or for
# those that are named.
REASONS: dict[str, str | dict[str, str]] = {
    **{f"completion {shell}": SCRIPT for shell in ("bash", "zsh", "fish", "powershell")},
    "migrate": "stores of etcd 2 are beyond what Martlet reads",
    "version": "a line more has martletctl's own version",
    "snapshot restore": "martletutl does the work",
    "snapshot restore --initial-memory-map-size": "it is taken, and has no meaning here",
    "snapshot save": "nothing is logged, and a terminal shows a bar; the file has mode 600 and is "
                     "renamed when it is whole; a member without a quorum causes a warning",
    "defrag --data-dir": "martletutl does the work",
    "txn": {"3.4": f"{TXN}; -w json names responses as 3.5 does", "3.5": TXN},
    "user get": "--detail with -w json prints JSON only, without lines between",
    "alarm disarm": "-w fields prints (etcdctl panics when there is no alarm)",
    "auth status": {"3.5": "-w fields prints too"},
    "watch": "it goes on by itself when members go or restart",
    "lock": {
        "3.4": "the status of the command is passed on, as in 3.5 (3.4 exits with 1), and SIGTERM is "
               "handed on to it",
        "3.5": "SIGTERM is handed on to the command; one that a signal has ended gives 128 and the "
               "signal's number (etcdctl: 255)",
    },
    "endpoint status": "at Martlet, -w table also has what is live, what is history, and what is free; so has -w json",
    "endpoint health": {
        "3.4": "healthy endpoints are told on the standard output, as in 3.5; in the order in which "
               "they were given",
        "3.5": "endpoints are told in the order in which they were given",
    },
    "member list": {
        "3.4": "-w json --hex prints IDs in hexadecimal, as in 3.5, and learners as such",
        "3.5": "-w json --hex prints learners as such",
    },
    "lease list": WHOLE_ANSWER,
    "lease grant": WHOLE_ANSWER,
    "lease timetolive": WHOLE_ANSWER,
    "lease keep-alive": f"{WHOLE_ANSWER}; it goes on when the server is back before the lease has "
                        "ended (etcdctl says `expired or revoked` and exits with 0)",
    "get --count-only": {"3.5": "-w json prints too"},
    "make-mirror": "it sends transactions instead of single puts, and tries again while the "
                   "destination is away",
    "check perf": PROGRESS,
    "check datascale": PROGRESS,
    "--debug": "the client's own log is printed",
    "--discovery-srv": "`endpoint` and `snapshot save` ask there too (etcdctl: 127.0.0.1:2379)",
    "--insecure-discovery": "it is an error when it leaves no endpoint (etcdctl: 127.0.0.1:2379)",
    "--keepalive-time": "less than 10 s is taken as 10 s, as Go's client does too",
}

# What is worth saying of what is the same, or of what only martletctl has.
NOTES = {
    "console": "keys, members and users in the browser ([guide](../Guides/console.md))",
    "snapshot status": "martletutl does the work, which must be beside it or in PATH",
    "top": "live rates per member: writes and applied entries per second, who lags",
    "get --min-mod-rev": "as in 3.6", "get --max-mod-rev": "as in 3.6",
    "get --min-create-rev": "as in 3.6", "get --max-create-rev": "as in 3.6",
    "get --tree": "all keys, or those that begin with the given one, as a tree of the parts between slashes",
    "get --ttl": "when the keys expire",
    "put --ttl": "the key expires after so many seconds; it gets a lease of its own",
    "ls": "one level of the tree of keys",
    "history": "the changes of a key since the last compaction",
    "edit": "opens a value in `$EDITOR`, and writes it only if nobody has changed it meanwhile",
    "search": "finds a text in keys and values; exits with 1 when there is no match",
    "diff": "what differs between two revisions, or below two prefixes",
    "usage": "keys, bytes and stored history by prefix, the largest first",
    "export": "keys and values as JSON or YAML",
    "import": "sets keys to the values in such a file",
    "import --dry-run": "what would change",
    "cp": "copies a key or a directory",
    "mv": "moves a key or a directory",
    "--text": "JSON with keys and values as text instead of in base64; what is not UTF-8 is still in base64, in fields "
              "whose names end with `_base64`",
    "make-mirror --rev": "as in 3.6", "make-mirror --max-txn-ops": "as in 3.6",
}

NOT_THERE = "–"

# How the tools differ everywhere.
GENERAL = [
    "A usage error is printed once; etcdctl prints it twice. The help texts are worded differently.",
    "An output format that a command does not have is refused before the command does anything. etcdctl "
    "refuses it afterwards.",
    "A failed call prints only `Error: ...`, without the JSON log line of etcdctl. A second line, in brackets, "
    "may say why the connection failed.",
    "Setting a flag and its environment variable together is an error, with the text of etcdctl 3.4.",
    "A variable with a value that the flag cannot have is an error. etcdctl ignores the variable.",
    "An invalid endpoint is refused at once. etcdctl first waits for `--command-timeout`.",
    "If the reader of its output goes away, martletctl exits with code 0. etcdctl is ended by SIGPIPE.",
    "If the output cannot be written, the exit code is 6. That of etcdctl is 0.",
    "`snapshot` and `defrag --data-dir` do not print that they are deprecated, as those of etcdctl 3.5 do.",
    "On a terminal, `watch` prints PUT and DELETE in colour, unless `NO_COLOR` is set.",
    "The input of `txn` and `watch -i` may be in UTF-16 and have a byte order mark.",
    "Typographic quotation marks and dashes in this input are an error where plain ones must have been meant. "
    "etcdctl takes them for text.",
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
    return sorted(re.split(r"\t+|  +", row.strip())[0] for row in rows)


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
        f"| command | flag | {' | '.join(RELEASES)} | why |",
        "|---|---|" + "---|" * len(RELEASES) + "---|",
    ]
    for command, flag, verdicts, text in rows(martletctl):
        cells = [f"`{command}`", f"`{flag}`" if flag else "", *verdicts.values(), text]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    from test_martletctl import martletctl_binary
    print(page(martletctl_binary()), end="")
