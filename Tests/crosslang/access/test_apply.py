"""`martletctl apply` and `cluster export` on real servers. ApplyTests covers the order of steps, and a kill after each."""

import codecs
import json
import pathlib
import random
import subprocess
import urllib.error
import urllib.request

import pytest
import yaml
from cluster_load import eventually
from harness import STEADY, Member, free_port
from managed import ManagedCluster
from member_tools import tool
from seeds import make_seed
from support.credentials import SteadyClient, issue
from support.relays import Relay

pytestmark = pytest.mark.slow

DRIFT, INVALID = 7, 3
FAST_HASHES = "--bcrypt-cost=4"
ACCESS = """\
roles:
  shop:
    permissions:
      - {key: shop, access: read}
      - {prefix: shop, access: readwrite}
users:
  alice:
    roles: [shop]
    password-env: ALICE
  root:
    roles: [root]
    password-file: secret
"""
EXTRAS = """\
limits:
  - {prefix: shop, bytes: 10MB}
  - {role: shop, rate: 500, write-rate: 1MiB}
settings:
  quota-backend-bytes: 8GiB
"""
both_servers = pytest.mark.parametrize("kind", ["martlet", "etcd"])


class Administrator:
    def __init__(self, member: Member, folder: pathlib.Path):
        self.member, self.path = member, folder / "cluster.yaml"
        self.flags: list[str] = []
        self.variables = {"ALICE": "first-password"}
        (folder / "secret").write_bytes(b"root-password\r\n")

    def command(self, *words: str) -> list[str]:
        return [tool("martletctl"), "--dial-timeout=60s", "--command-timeout=60s", *self.flags, *words]

    def ctl(self, *words: str, code: int = 0, stdin: str = "") -> subprocess.CompletedProcess:
        done = subprocess.run(self.command(f"--endpoints={self.member.endpoint}", *words), capture_output=True,
                              text=True, env=self.variables, input=stdin, timeout=180, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        assert "-password" not in done.stdout + done.stderr
        return done

    def apply(self, text: str, *flags: str, code: int = 0) -> subprocess.CompletedProcess:
        self.path.write_text(text)
        return self.ctl("apply", str(self.path), *flags, code=code)

    def export(self) -> dict:
        return yaml.safe_load(self.ctl("cluster", "export").stdout)

    def enable_authentication(self) -> None:
        self.apply(ACCESS)
        self.ctl("auth", "enable")
        self.flags = ["--user=root:root-password"]

    def post(self, path: str, body: dict, token: str = "") -> dict:
        request = urllib.request.Request(f"http://{self.member.endpoint}/v3/{path}", json.dumps(body).encode(),
                                         {"Authorization": token} if token else {})
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)

    def log_in(self, user: str, password: str) -> str:
        return self.post("auth/authenticate", {"name": user, "password": password})["token"]


@pytest.fixture
def kind() -> str:
    return "martlet"


@pytest.fixture
def admin(kind, tmp_path):
    with Member(kind, [FAST_HASHES]) as member:
        yield Administrator(member, tmp_path)


@pytest.mark.fast
def test_a_file_is_planned_applied_repeated_and_exported(admin):
    before = admin.export()
    plan = admin.apply(ACCESS + EXTRAS, "--dry-run", code=DRIFT).stdout.splitlines()
    assert "+ role shop: prefix shop: readwrite" in plan and plan[-1] == "Plan: 10 to add, 0 to change, 0 to remove."
    assert admin.export() == before
    assert admin.apply(ACCESS + EXTRAS).stdout.splitlines()[:-1] == plan[:-1]
    status = admin.ctl("auth", "status").stdout
    assert admin.apply(ACCESS + EXTRAS, "--prune").stdout == "No changes.\n"
    assert admin.ctl("auth", "status").stdout == status
    expected = yaml.safe_load(ACCESS + EXTRAS)
    expected["users"] = {name: {"roles": user["roles"]} for name, user in expected["users"].items()}
    exported = admin.ctl("cluster", "export").stdout
    assert yaml.safe_load(exported) == expected
    assert admin.ctl("apply", "--prune", "--dry-run", "-", stdin=exported).stdout == "No changes.\n"


@both_servers
def test_only_pruning_removes_and_it_spares_root_and_the_caller(admin):
    admin.enable_authentication()
    admin.ctl("user", "add", "deploy:deploy-password")
    admin.ctl("user", "grant-role", "deploy", "root")
    admin.flags = ["--user=deploy:deploy-password"]
    nothing = "roles: {}\nusers: {}\n"
    result = json.loads(admin.apply(nothing, "--dry-run", "-w=json").stdout)
    assert result["changes"] == [] and {"action": "remove", "kind": "user", "user": "alice"} in result["surplus"]
    assert json.loads(admin.apply(nothing, "--dry-run", "--prune", "-w=json", code=DRIFT).stdout) == {
        "applied": False, "changes": result["surplus"], "surplus": []}
    assert "user deploy is kept" in admin.apply(nothing, "--prune").stderr
    assert admin.export()["users"] == {"deploy": {"roles": ["root"]}, "root": {"roles": ["root"]}}


@both_servers
def test_only_a_changed_password_ends_logins(admin):
    admin.enable_authentication()
    token, read = admin.log_in("alice", "first-password"), {"key": "c2hvcA=="}
    assert admin.apply(ACCESS).stdout == "No changes.\n"
    admin.apply(ACCESS + "  bob: {}\n")
    admin.post("kv/range", read, token)
    admin.variables["ALICE"] = "second-password"
    (admin.path.parent / "secret").write_text("new-root-password")
    assert admin.apply(ACCESS).stdout.startswith("~ user alice: password\n~ user root: password\nApplied")
    with pytest.raises(urllib.error.HTTPError):
        admin.post("kv/range", read, token)
    assert admin.log_in("alice", "second-password") and admin.log_in("root", "new-root-password")


@both_servers
def test_one_of_two_permissions_with_the_same_key_is_narrowed(admin):
    admin.apply(ACCESS)
    narrow = ACCESS.replace("readwrite", "write")
    admin.apply(narrow)
    assert admin.export()["roles"] == yaml.safe_load(narrow)["roles"]


@pytest.mark.parametrize("kind", ["etcd"])
def test_etcd_has_no_limits_and_settings(admin):
    assert "cluster.yaml:14: this server has no limits" in admin.apply(ACCESS + EXTRAS, code=INVALID).stderr
    assert admin.export() == {"roles": {}, "users": {}}


def test_limits_of_a_later_level_are_refused_before_any_change(tmp_path):
    with Member("martlet", [FAST_HASHES, "--max-feature-level=8"]) as member:
        admin = Administrator(member, tmp_path)
        before = admin.export()
        for limit, flags in (("role: shop, rate: 5", ["--dry-run"]), ("user: alice, leases: 5", [])):
            refused = admin.apply(f"{ACCESS}limits:\n  - {{{limit}}}\n", *flags, code=INVALID)
            assert "cluster.yaml:14: limits of roles" in refused.stderr
        assert admin.export() == before
        admin.apply(ACCESS + "limits:\n  - {user: alice, rate: 5, leases: 0}\n")


def test_a_refused_file_changes_nothing(admin):
    admin.ctl("user", "add", "bob", "--no-password")
    before = admin.export()
    for rest, code, message in [
        ("  carol:\n    role: [shop]\n", INVALID, "cluster.yaml:14: a user has no field role. Did you mean roles?"),
        ("  bob: {password-env: ALICE}\n", INVALID, "cluster.yaml:13: user bob was created without a password"),
        ("  carol: {password: my-password}\n", INVALID, "cluster.yaml:13: a password must not be in this file"),
        ("settings:\n  quota-backend-byte: 1GiB\n", INVALID, "Did you mean quota-backend-bytes?"),
        ("settings:\n  quota-backend-bytes: lots\n", INVALID, "cluster.yaml:14: quota-backend-bytes: expected"),
        ("settings:\n  backup-retention: 6m\n", 1, "cluster.yaml:14: a retention of less than an hour"),
        ("settings:\n  audit-log: /srv/audit.log\n", 1, "the path is outside"),
        ("settings:\n  backup-retention: 9d\n  quota-backend-bytes: 8\n", 1, "cluster.yaml:15: "),
        ("settings:\n  quota-backend-bytes: 8\n", 1, "all writes would be rejected"),
        ("settings:\n  require-encryption: true\n", 1, "it has no --encryption-key-file"),
        ("settings:\n  auto-compaction-mode: revision\n  auto-compaction-retention: 24h\n", 1, "a number of revisions"),
    ]:
        dry, real = (admin.apply(ACCESS + rest, "--prune", *flags, code=code).stderr for flags in (["--dry-run"], []))
        assert message in dry and message in real and "rpc error" not in dry + real
    assert admin.export() == before
    admin.ctl("put", "key", "v" * 5000)
    assert "the store already uses" in admin.apply("settings: {quota-backend-bytes: 2kB}", "--dry-run", code=1).stderr
    forced = "settings: {backup-retention: 6m, require-encryption: true}"
    admin.apply(forced, "--force", "--dry-run", code=DRIFT)
    admin.apply(forced, "--force")


def test_a_dry_run_asks_every_member_about_the_settings(tmp_path):
    backup = tmp_path / "backup"
    with ManagedCluster(1, flags=[STEADY], init_flags=[f"--setting-dirs={tmp_path}"]) as cluster:
        strict = cluster.member("strict", cluster.invite(), ["--auto-compaction-mode=revision"]).start()
        cluster.eventually("put", "key", "value", at=strict)
        before = cluster.ctl("cluster", "export").stdout
        for settings in (f"backup-url: 'file://{backup}'", "auto-compaction-mode: periodic, auto-compaction-retention: 24h"):
            done = cluster.ctl("apply", "--dry-run", "-", stdin=f"settings: {{{settings}}}", at=cluster.members[0], check=False)
            assert done.returncode == 1 and f"at {strict.name}: " in done.stderr, done.stderr
        assert cluster.ctl("cluster", "export").stdout == before


def test_a_password_file_that_ends_with_a_blank_is_rejected(admin):
    (admin.path.parent / "secret").write_text("root-password \n")
    assert "secret ends with a blank" in admin.apply(ACCESS, code=INVALID).stderr


def test_pruning_turns_the_backup_and_the_audit_log_off_only_by_force(tmp_path):
    with Member("martlet", [f"--setting-dirs={tmp_path}"]) as member:
        admin = Administrator(member, tmp_path)
        for name, value in (("backup-url", f"file://{tmp_path}/backup"), ("audit-log", "audit.log")):
            admin.ctl("setting", "set", name, value)
            for flags, code in ((["--dry-run"], DRIFT), ([], 1)):
                errors = admin.apply("settings: {}", "--prune", *flags, code=code).stderr
                assert f"lacks the setting {name}" in errors and "needs --force" in errors
            admin.apply("settings: {}")
            admin.apply("users: {}", "--prune")
            admin.apply(f"settings: {{{name}: '{value}', backup-retention: 9d}}", "--prune")
            admin.apply(f"settings: {{{name}: '{value}'}}", "--prune")
            assert admin.export()["settings"] == {name: value}
            admin.apply("settings: {}", "--prune", "--force")
            assert admin.export()["settings"] == {}


def test_pruning_revokes_certificates_only_by_force(tmp_path):
    with ManagedCluster(1) as cluster:
        cluster.eventually("status", "--wait=60s")
        cluster.ctl("apply", "-", stdin="users: {shop-api: , other: }")
        issue(cluster, "shop-api", tmp_path)
        before = cluster.ctl("cluster", "export").stdout
        for flags, code in ((["--dry-run"], DRIFT), ([], 1)):
            done = cluster.ctl("apply", "--prune", *flags, "-", stdin="users: {shop_api: }", check=False)
            assert done.returncode == code and "needs --force" in done.stderr
            assert "deleting user shop-api permanently revokes 1 valid certificate," in done.stderr
        assert cluster.ctl("cluster", "export").stdout == before
        assert "1 removed" in cluster.ctl("apply", "--prune", "-", stdin="users: {shop-api: }").stdout
        assert "1 removed" in cluster.ctl("apply", "--prune", "--force", "-", stdin="users: {}").stdout


def test_a_user_without_the_root_role_can_neither_export_nor_compare_passwords(admin):
    admin.enable_authentication()
    admin.flags = ["--user=alice:first-password"]
    assert "requires the root role" in admin.ctl("cluster", "export", code=1).stderr
    for token in ("", admin.log_in("alice", "first-password")):
        with pytest.raises(urllib.error.HTTPError):
            admin.post("martlet/passwords/check", {"user": "root", "password": "guess"}, token)
    token = admin.log_in("root", "root-password")
    assert admin.post("martlet/passwords/check", {"user": "alice", "password": "first-password"}, token) == {"matches": True}


def test_files_as_editors_save_them_give_the_same_plan(admin):
    text = ACCESS + EXTRAS
    plan = admin.apply(text, "--dry-run", code=DRIFT).stdout
    for content in (codecs.BOM_UTF8 + text.replace("\n", " \r\n").encode(), text.encode("utf-16"),
                    json.dumps(yaml.safe_load(text), indent="\t").encode()):
        admin.path.write_bytes(content)
        assert admin.ctl("apply", "--dry-run", str(admin.path), code=DRIFT).stdout == plan
    admin.path.write_bytes(text.replace("alice", "andré").encode("latin-1"))
    assert "line 7 is not UTF-8" in admin.ctl("apply", str(admin.path), code=INVALID).stderr


@pytest.mark.languages
def test_the_schema_agrees_with_the_tool(admin):
    import jsonschema

    schema = json.loads(admin.ctl("cluster", "schema").stdout)
    jsonschema.Draft7Validator.check_schema(schema)
    valid = [ACCESS + EXTRAS, "users: {a: , 7: {roles: }}", "limits: [{prefix: '', bytes: 1.5 GB, keys: 0}]",
             "roles: {r: {permissions: [{from: a, access: read}, {from: 1, to: 2, access: write}]}}"]
    invalid = ["{}", "users:", "user: {}", "users: {a: {role: [x]}}", "users: {a: {password-env: A, password-file: b}}",
               "limits: [{prefix: a, rate: 1}]", "limits: [{prefix: a, bytes: lots}]", "limits: [{prefix: a, keys: -1}]",
               "settings: {quota: 1}", "roles: {r: {permissions: [{key: a}]}}",
               "roles: {r: {permissions: [{key: a, to: b, access: read}]}}",
               "roles: {r: {permissions: [{key: a, prefix: b, access: read}]}}"]
    for text in valid + invalid:
        document = json.loads(json.dumps(yaml.safe_load(text)))
        assert jsonschema.Draft7Validator(schema).is_valid(document) == (text in valid), text
        admin.apply(text, "--dry-run", code=DRIFT if text in valid else INVALID)


def test_the_server_takes_a_size_with_a_unit(admin):
    response = admin.post("martlet/settings/set", {"name": "quota-backend-bytes", "value": "8GiB"})
    assert response["setting"]["value"] == str(8 << 30)


def test_the_compaction_changes_its_mode_in_both_directions(admin):
    for mode, retention in (("periodic", "24h"), ("revision", 5_000_000), ("periodic", "1h")):
        settings = {"auto-compaction-mode": mode, "auto-compaction-retention": retention}
        admin.apply(yaml.safe_dump({"settings": settings}))
        assert admin.export()["settings"] == settings


def random_access(rng: random.Random) -> dict:
    def some(items: list) -> list:
        return [item for item in items if rng.random() < 0.6]

    spans = [{"key": "a"}, {"prefix": "a"}, {"from": "a", "to": "c"}, {"prefix": "é #"}]
    roles = {name: {"permissions": [{**span, "access": rng.choice(["read", "write", "readwrite"])}
                                    for span in [{"prefix": ""}, *some(spans)]]} for name in [*some(["1.10", "a b", "no"]), "z"]}
    return {"roles": roles, "users": {name: {"roles": [*some(list(roles)[:-1]), "z"]} for name in some(list("uvwxyz"))}}


@pytest.mark.seeded
@both_servers
def test_a_killed_apply_is_finished_by_the_next(admin):
    rng = random.Random(make_seed())
    for _ in range(3):
        file, before = random_access(rng), admin.export()
        admin.path.write_text(yaml.safe_dump(file))
        relay = Relay(free_port(), admin.member.port, delay=0.1)
        words = admin.command(f"--endpoints=127.0.0.1:{relay.outer_port}", "apply", "--prune", str(admin.path))
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, env={}) as process:
            eventually("a step", lambda before=before, process=process: admin.export() != before or process.poll() is not None)
            process.kill()
        relay.close_port()
        admin.ctl("apply", "--prune", str(admin.path))
        assert {name: section for name, section in admin.export().items() if name in file} == file


def test_a_client_without_retries_notices_no_change_of_its_role(tmp_path):
    def file(number: int) -> str:
        others = {f"other-{number}-{index}": {"roles": [f"role-{number}"]} for index in range(10)}
        prefix = "load"[:number % 4 + 1]
        return yaml.safe_dump({"roles": {f"role-{number}": {"permissions": [{"prefix": prefix, "access": "readwrite"}]}},
                               "users": {"app": {"roles": [f"role-{number}"]}, **others}})

    with ManagedCluster(2, flags=[STEADY]) as cluster:
        cluster.eventually("status", "--wait=60s")
        cluster.ctl("apply", "-", stdin=file(0))
        with SteadyClient(cluster.members, issue(cluster, "app", tmp_path)) as client:
            for number in range(1, 6):
                cluster.ctl("apply", "--prune", "-", stdin=file(number))
        assert client.failures == []


def test_a_setting_from_a_flag_is_neither_exported_nor_pruned():
    with ManagedCluster(1, init_flags=["--quota-backend-bytes=5000000000"]) as cluster:
        eventually("the shared flag", lambda: any(
            row["value"] == "5000000000" for row in json.loads(cluster.ctl("setting", "list", "-w=json").stdout)))
        assert yaml.safe_load(cluster.ctl("cluster", "export").stdout)["settings"] == {}
        assert cluster.ctl("apply", "--prune", "-", stdin="settings: {}").stdout == "No changes.\n"
