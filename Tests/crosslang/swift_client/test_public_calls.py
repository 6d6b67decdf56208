"""Every public call of the Swift client, with the least rights and at every kind of member.

The table is in Tests/Client/FaultWorker/PublicCalls. Each row says what its call needs."""

import collections
import contextlib
import re
import subprocess

import pytest
from backups import latest_revision
from cluster_load import eventually
from harness import ROOT, STEADY
from managed import ManagedCluster
from support.credentials import issue
from swift_client.worker import Worker, tls_variables

pytestmark = pytest.mark.slow


def run_table(folder, endpoint, variables, selection):
    """The name, the needs and the outcome of each selected call."""
    with contextlib.closing(Worker(selection, [endpoint], folder, variables)) as worker:
        worker.send(f"calls {selection}")
        worker.wait_for("finished")
    rows = [report.fields for report in worker.reports("call")]
    worker.path.unlink()
    assert len(rows) > 50
    return rows


def test_the_table_has_every_public_call(tmp_path):
    subprocess.run([ROOT / "Tests/public-api", "--record", f"--released={tmp_path}/api"], check=True)
    api = (tmp_path / "api").read_text()
    sequences = re.findall(r"^MartletClient\.(\S+): conforms to AsyncSequence", api, re.MULTILINE)
    calls = collections.Counter(
        f"{scope}.{name}" for scope, name, rest in re.findall(r"^MartletClient\.(\S+): .*?\b(?:func|var) (\w+)(.*)", api, re.MULTILINE)
        if not scope.endswith("AsyncIterator") and (" async" in rest or re.sub(r"<\w+>| {.*", "", rest).split()[-1] in sequences))
    # It asks DNS, and no member.
    del calls["ClientConfiguration.discoverEndpoints"]
    table = collections.Counter(name for name, _, _ in run_table(tmp_path, "127.0.0.1:1", {}, "names"))
    assert not calls - table, "each overload needs a row"
    assert not table.keys() - calls.keys()


def test_every_call_with_the_least_rights(tmp_path):
    backup, key = tmp_path / "backup", tmp_path / "recovery.key"
    backup.mkdir()
    with ManagedCluster(1, [f"--backup-url=file://{backup}"], [STEADY]) as cluster, ManagedCluster(0) as site:
        voter, replica = cluster.members[0], cluster.join("r", "--read-replica")
        for user, access in (("writer", "readwrite"), ("reader", "read")):
            cluster.ctl("user", "add", user, "--no-password")
            cluster.ctl("role", "add", user)
            cluster.ctl("role", "grant-permission", user, access, "app/", "--prefix")
            cluster.ctl("user", "grant-role", user, user)
        users = {user: tls_variables(issue(cluster, user, tmp_path / user)) | {"USER": user} for user in ("writer", "reader", "root")}
        cluster.ctl("authority", "recovery-key", str(key))
        cluster.ctl("put", "other", "secret", "--ttl=3600")
        cluster.ctl("put", "app/data/a", "1", "--ttl=3600")
        cluster.ctl("put", "other", "later", "--ignore-lease")

        def wrong_outcomes(user, member, selection):
            for name, needs, outcome in run_table(tmp_path, member.endpoint, users[user], selection):
                refusals = ["permission denied"] * ("root" in needs and user != "root")
                refusals += ["standby"] * ("quorum" in needs and selection == "serializable-reads")
                if not any(text in outcome for text in refusals or ["succeeded"]):
                    yield f"{name} as {user} at {member.name}: {outcome}"

        wrong = [*wrong_outcomes("writer", voter, "all"), *wrong_outcomes("writer", replica, "all")]
        eventually("the backup", lambda: latest_revision(backup) >= 4)
        standby = site.member("s", flags=[f"--standby-of=file://{backup}", f"--recovery-key-file={key}"]).start()
        eventually("the standby's data", lambda: "later" in site.ctl("get", "other", "--consistency=s").stdout)
        for user in ("reader", "root"):
            wrong += [*wrong_outcomes(user, replica, "reads"), *wrong_outcomes(user, standby, "serializable-reads")]
        assert not wrong, "\n".join(wrong)
