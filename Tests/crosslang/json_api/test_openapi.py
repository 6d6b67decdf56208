"""schemathesis calls every path of the OpenAPI document with valid and invalid requests."""

import json
import os
import pathlib
import subprocess

import pytest
from harness import ROOT
from managed import ManagedCluster
from seeds import make_seed
from support.credentials import add_user, issue

pytestmark = [pytest.mark.languages, pytest.mark.root]

DOCUMENT = ROOT / "proto/openapi.json"
# Each of these can make later calls fail before they reach their service, so they come last.
DISRUPTIVE = ["/v3/martlet/credentials/revoke", "/v3/martlet/authorities/rotate", "/v3/auth/disable",
              "/v3/maintenance/alarm", "/v3/martlet/authorities/retire"]


@pytest.fixture
def isolated():
    """The prefix of commands in a network with only a loopback, because the member connects to generated URLs."""
    with subprocess.Popen(["unshare", "--net", "sh", "-c", "ip link set lo up && echo up && exec cat"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"up\n"
        yield ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]


def test_no_crash_and_no_response_outside_its_schema(isolated, tmp_path):
    checked = tmp_path / "checked"
    variables = {"PATH": os.environ["PATH"], "PYTHONPATH": str(pathlib.Path(__file__).parent),
                 "SCHEMATHESIS_HOOKS": "schemathesis_checks", "CHECKED_RESPONSES": str(checked)}
    with ManagedCluster(0) as cluster:
        member = cluster.member("a")
        cluster.prefix = member.prefix = isolated
        member.start()
        add_user(cluster, "ann")
        files = issue(cluster, "root", tmp_path)
        # Without the security scheme, because a generated token would replace the certificate.
        document = json.loads(DOCUMENT.read_text())
        del document["security"], document["components"]["securitySchemes"]
        (tmp_path / "openapi.json").write_text(json.dumps(document))
        for selection in ([f"--exclude-path={path}" for path in DISRUPTIVE],
                          *([f"--include-path={path}"] for path in DISRUPTIVE)):
            done = subprocess.run(
                [*isolated, ROOT / ".build/schemathesis/bin/schemathesis", "run", "openapi.json", *selection,
                 f"--url={member.endpoint}", f"--tls-verify={files.authority}", f"--request-cert={files.certificate}",
                 f"--request-cert-key={files.key}", "--header=Grpc-Timeout: 200m", "--request-timeout=60",
                 "--checks=status_code_conformance,content_type_conformance,every_line_conforms", "--phases=fuzzing",
                 "--max-examples=50", f"--seed={make_seed()}", "--suppress-health-check=all", "--no-shrink"],
                cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
            assert member.process.poll() is None, member.log()
            assert done.returncode == 0, done.stdout + done.stderr
    responses = [line.split() for line in checked.read_text().splitlines()]
    served = {path for path, status in responses if status == "200"}
    print(f"{len(responses)} responses; {len(served)} of {len(document['paths'])} paths had a successful one")
    assert {path for path, _ in responses} == set(document["paths"])
    assert len(served) > len(document["paths"]) / 2
