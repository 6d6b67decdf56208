"""A managed cluster and its applications over months and years, on a clock that they share."""

import contextlib
import re
import subprocess
import time
import urllib.request

import pytest
import yaml
from cluster_load import eventually
from harness import STEADY, free_port
from managed import ManagedCluster, environment, program
from support.credentials import add_user, issue, listed, wait_until_rejected
from support.status import Operator, Step, remedy
from support.wrong_clock import DAY, SharedClock
from swift_client.worker import Worker, tls_variables

pytestmark = pytest.mark.slow


class AgingCluster(ManagedCluster):
    def __init__(self, size, folder):
        super().__init__(size, flags=[STEADY])
        self.clock = SharedClock(folder)
        self.prefix = self.clock.words
        self.metrics_urls = []

    def member(self, name, token=None, flags=(), host="127.0.0.1"):
        self.metrics_urls.append(f"http://127.0.0.1:{free_port()}")
        member = super().member(name, token, [*flags, f"--listen-metrics-urls={self.metrics_urls[-1]}"], host)
        member.prefix = self.clock.words
        return member

    def samples(self, pattern):
        pages = [urllib.request.urlopen(f"{url}/metrics", timeout=60).read().decode() for url in self.metrics_urls]
        return re.findall(pattern, "".join(pages), re.MULTILINE)

    def states(self, user):
        return set(self.samples(rf'^martlet_client_certificate_expiry_timestamp_seconds{{state="(.*)",user="{user}"}}'))

    def pass_days(self, days):
        """In steps, after each of which the members renew the certificates that are due."""
        while days > 0:
            self.clock.advance(min(days, 43) * DAY)
            days -= 43
            soon = time.time() + self.clock.seconds + 44 * DAY
            eventually("the members' renewals", lambda soon=soon: soon < min(
                map(float, self.samples(r"^martlet_certificate_expiry_timestamp_seconds.* (\S+)$"))), pause=0.3)
            eventually("the administrator's renewal", lambda: subprocess.run(
                ["openssl", "x509", "-noout", "-checkend", str(self.clock.seconds + 44 * DAY)], text=True, check=False,
                input=yaml.safe_load(self.admin_config.read_text())["cert"]).returncode == 0, pause=0.3)

    def severities(self):
        return [problem["severity"] for problem in Operator(self).status()["problems"] if problem["code"] == "client-certificate-expiring"]


@pytest.mark.exhaustive
def test_the_first_birthday(tmp_path):
    with AgingCluster(2, tmp_path) as cluster:
        first, second = cluster.members
        for user in ("shop", "forgotten", "retired"):
            add_user(cluster, user)
        shop, forgotten, _ = (issue(cluster, user, cluster.home) for user in ("shop", "forgotten", "retired"))
        eventually("the metric", lambda: cluster.states("shop") == {"valid"})

        cluster.pass_days(340)
        Operator(cluster).wait_until_healthy()
        assert cluster.severities() == ["note"] * 3
        assert cluster.states("retired") == {"unused"}

        old = shop.connect(first)
        assert old.is_served()
        assert "expiring" in cluster.states("shop")

        def renew(step):
            step.run()
            Operator(cluster).wait_for_problem("of the user shop expires in", "restart that client")
            cluster.clock.advance(3600)
            old.close()
            # The first member does not see the use of the successor.
            with contextlib.closing(shop.connect(second)) as new:
                assert new.is_served()
                eventually("the end of the alert", lambda: cluster.clock.advance(700) or cluster.states("shop") == {"valid"}, pause=0.5)
        remedy(cluster, "of the user shop expires in 24 days", {"Issue a new one": renew})

        cluster.pass_days(26)
        assert not cluster.severities()
        wait_until_rejected(forgotten, second)
        eventually("the alert", lambda: cluster.states("forgotten") == {"locked-out"})
        remedy(cluster, "and a client is locked out", {"Issue a new one": Step.run})
        assert forgotten.is_accepted(second)
        assert not cluster.states("retired")


def test_a_configuration_for_a_month_and_a_certificate_for_hours(tmp_path):
    with AgingCluster(1, tmp_path) as cluster:
        add_user(cluster, "carol")
        add_user(cluster, "brief")
        config = tmp_path / "carol.yaml"
        cluster.ctl("user", "certificate", "carol", "--ttl=720h", f"--output-config={config}")
        brief = issue(cluster, "brief", tmp_path, "--ttl=2h")
        cluster.clock.advance(6600)
        for flags in ([f"--config={config}"], brief.flags):
            done = cluster.ctl(*flags, "status", at=cluster.members[0])
            assert "Healthy" in done.stdout and "certificate expires" not in done.stdout + done.stderr
        assert not cluster.severities()

        cluster.pass_days(25)
        done = cluster.ctl(f"--config={config}", "status", check=False)
        assert done.returncode == 1
        for text in (done.stdout, done.stderr):
            assert "martletctl user certificate carol --force --ttl 720h --output-config FILE" in text and "admin-config" not in text


def test_a_lock_out_outlasts_the_record_of_its_certificate(tmp_path):
    with AgingCluster(1, tmp_path) as cluster, contextlib.ExitStack() as stack:
        add_user(cluster, "brief")
        brief, errors = issue(cluster, "brief", tmp_path, "--ttl=1h"), tmp_path / "errors"
        page = subprocess.check_output(["curl", "-sf", "--cacert", brief.authority, "--cert", brief.certificate, "--key", brief.key,
                                        f"https://127.0.0.1:{cluster.members[0].port}/metrics"], text=True)
        assert 'user="(hidden)"' in page and "brief" not in page
        cluster.ctl("put", "load/k", "v")
        watcher = subprocess.Popen(
            [*cluster.prefix, program("martletctl"), *brief.flags, f"--endpoints={cluster.members[0].endpoint}", "watch", "load/k", "--rev=1"],
            stdout=subprocess.PIPE, stderr=stack.enter_context(errors.open("w")), env=environment(tmp_path))
        stack.callback(stack.enter_context(watcher).kill)
        assert watcher.stdout.readline() == b"PUT\n"
        cluster.pass_days(9)
        issue(cluster, "root", tmp_path / "root")
        assert not listed(cluster, "certificate", "--user=brief")
        Operator(cluster).wait_for_problem("a client is locked out", "stop the client")
        assert cluster.states("brief") == {"locked-out"}
        eventually("the watcher's message", lambda: "certificate has expired" in errors.read_text())


@pytest.mark.parametrize(("size", "quarters"), [(1, 1), pytest.param(3, 13, marks=pytest.mark.exhaustive)])
def test_running_applications_follow_unattended_renewals(tmp_path, size, quarters):
    with AgingCluster(size, tmp_path) as cluster, contextlib.ExitStack() as stack:
        add_user(cluster, "app")
        add_user(cluster, "tool")
        config, output = tmp_path / "tool.yaml", tmp_path / "output"

        def renew():
            cluster.ctl("user", "certificate", "tool", "--force", "--ttl=100d", f"--output-config={config}")
            return issue(cluster, "app", tmp_path / "app", "--force", "--ttl=100d")

        worker = stack.enter_context(contextlib.closing(Worker(
            "app", [member.endpoint for member in cluster.members], tmp_path, tls_variables(renew()), prefix=cluster.prefix)))
        worker.send("steady load/")
        watcher = subprocess.Popen([*cluster.prefix, program("martletctl"), f"--config={config}", "watch", "load/quarter", "--rev=1"],
                                   stdout=stack.enter_context(output.open("w")), env=environment(tmp_path))
        stack.callback(stack.enter_context(watcher).kill)

        def both_work(text):
            cluster.ctl("put", "load/quarter", text)
            eventually(text, lambda: text in output.read_text())
            count = len(worker.reports("round"))
            eventually("the worker's progress", lambda: worker.reports("failed") or len(worker.reports("round")) > count + 2)
            assert not worker.reports("failed")

        both_work("the start")
        for quarter in range(1, quarters + 1):
            cluster.pass_days(85)
            assert cluster.severities().count("warning") == 2
            if quarter % 4 == 0:
                cluster.ctl("authority", "rotate")
            renew()
            eventually("the switch", lambda: cluster.clock.advance(700) or "warning" not in cluster.severities(), pause=0.5)
            if quarter % 4 == 0:
                cluster.clock.advance(700)
                cluster.ctl("authority", "retire", "--yes")
            both_work(f"quarter {quarter}.")
            Operator(cluster).wait_until_healthy()
        assert len(listed(cluster, "certificate", "--user=app")) <= 3, "expired records accumulate"
