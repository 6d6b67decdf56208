"""Sources/Programs/martletctl/README.md says what the tools do, nothing of etcdctl is missing without a reason, and all of
it is tried beside etcdctl."""

import ctl_cases
import ctl_table
from test_martletctl import martletctl_binary


def test_the_table_is_up_to_date() -> None:
    page = ctl_table.page(martletctl_binary())
    assert "WITHOUT A REASON" not in page, page
    stored = ctl_table.ROOT / "Sources/Programs/martletctl/README.md"
    assert stored.read_text() == page, f"run ctl_table.py and put its output into {stored}"


# What the comparisons of test_martletctl.py do not give both tools, and which tests do instead.
TRIED_IN = {
    "test_martletctl_extras.py": [
        "check perf", "check datascale", "top", "version", "get --tree", "get --min-mod-rev",
        "get --max-mod-rev", "get --min-create-rev", "get --max-create-rev", "make-mirror --prefix",
        "make-mirror --rev", "make-mirror --max-txn-ops", "make-mirror --dest-user",
        "make-mirror --dest-password"],
    "test_martletctl_keys.py": [
        "put --ttl", "get --ttl", "--text", "ls", "history", "edit", "search", "diff", "usage", "export", "import", "cp",
        "mv"],
    "switch/test_newer_tools.py": [
        "downgrade", "options", "get --stream", "member list --consistency", "--auth-jwt-token", "--max-recv-bytes",
        "--max-request-bytes"],
    "test_martletctl_config.py": ["--config"],
    "test_martletctl_decode.py": ["get --decode", "get --proto"],
    "test_martletctl_times.py": ["get --at", "watch --at", "make-mirror --at", "endpoint hashkv --at"],
    "test_client_certificates.py": ["user certificate"],
    "test_init_join.py": ["member invite"],
    "test_console.py": ["console"],
    "diagnostics/test_can_stop.py": ["member can-stop"],
    "test_member_names.py": ["member replace"],
    "test_read_replicas.py": ["member add --read-replica"],
    "test_standby.py": ["standby status", "standby promote"],
    "test_load.py": ["slow"],
    "diagnostics/test_bundle.py": ["debug bundle"],
    "test_status.py": ["status"],
    "access/test_apply.py": ["apply", "cluster export", "cluster schema"],
    "settings/test_setting_effects.py": ["setting list", "setting set", "setting unset"],
    "test_limits.py": ["limit set", "limit list", "limit remove"],
    "credentials/test_own_renewal.py": ["certificate renew"],
    "credentials/test_revocation.py": ["certificate list", "certificate revoke", "token list", "token revoke"],
    "credentials/test_rotation.py": [
        "authority status", "authority certificate", "authority rotate", "authority retire", "authority recovery-key"],
    "tools/test_command_mistakes.py": ["del --allow-empty"],
    "tools/test_lock_commands.py": ["elect --ttl"],
    "tools/test_mirror.py": ["make-mirror --delete", "make-mirror --merge"],
    "tools/test_tools_without_quorum.py": ["snapshot save --allow-stale"],
    "test_undo.py": ["undo"],
    "test_repair.py": ["scrub"],
    "repair/test_mismatches.py": ["alarm resolve"],
    "test_martletctl_tls.py": [
        "--insecure-skip-tls-verify", "--insecure-transport", "make-mirror --dest-cacert",
        "make-mirror --dest-cert", "make-mirror --dest-key", "make-mirror --dest-insecure-transport"],
    "test_martletctl_discovery.py": [
        "--discovery-srv", "--discovery-srv-name", "--insecure-discovery"],
    "test_martletctl_completion.py": ["completion"],
    "test_martletutl.py": ["snapshot restore", "defrag --data-dir"],
}


def test_everything_is_tried() -> None:
    """A command or flag that nobody tries is not `same`."""
    elsewhere = [name for names in TRIED_IN.values() for name in names]
    given = {case.words for group in ctl_cases.GROUPS.values() for case in group}
    problems = []

    def is_tried(command: str, flag: str) -> bool:
        key = f"{command} {flag}".strip()
        if any(key == name or key.startswith(name + " ") for name in elsewhere):
            return True
        path = tuple(command.split())
        return any(words[:len(path)] == path
                   and (not flag or any(word.split("=")[0] == flag for word in words))
                   for words in given)

    for command, flag, _, _ in ctl_table.rows(martletctl_binary()):
        if command in ("help", "migrate"):
            continue
        if not is_tried("" if command == "(all)" else command, flag):
            problems.append(f"{command} {flag}")
    assert not problems, problems
