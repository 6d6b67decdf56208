"""The Swift tests of the client library, with a proxy in front of each client, or as a user with a role for one prefix.

`Surroundings.swift` is the other side."""

import contextlib
import json
import os
import re
import socketserver
import subprocess
import threading
import types

import pytest
from member_tools import tool
from support import fixtures
from swift_client.administrator import PASSWORD, Administrator
from swift_client.surroundings import NAME, PROXIES, Proxy, issue_certificates, with_hosts

api = fixtures.api
pytestmark = [pytest.mark.root, pytest.mark.tools]

# These tests choose, inspect or break the client's endpoints themselves.
OWN_SURROUNDINGS = ["ClusterTests", "CredentialsTests", "DiscoveryTests", "EnvironmentTests", "FailoverTests", "TLSTests",
                    "onlyURLsOfTheSameClusterReplaceAnEndpoint", "aMemberThatStalledWhileIdleGetsNoWrite", "encryptedConnections",
                    "retriesFailuresAndMovesAreCounted", "examplesRun", "theProgramOfTheReadmeRuns", "callsAndStreamsLeaveAStalledMember",
                    "anotherHistoryIsNoticed", "anotherHistoryIsNoticedAfterADeletion", "connectionsLiveOnTheGroupThatIsGiven",
                    "aLeaseLivesFromItsGrantOn", "RenewalTests", "aVersionNamesItsAuthor"]
NOT_APPLICABLE = {
    # Only root may administer, list leases and compact.
    "prefix": ["aSnapshotIsReadPieceByPiece", "usersRolesAndTokens", "membersAndMaintenance", "examplesOfSecurityRun",
               "setListAndUnset", "leasesAreListed", "anExpiringKeyHasOneLease", "aKeyMayHaveATimeToLive",
               "anErrorEndsOneWatchOnly", "errorsSayWhatWasRefused", "aGapIsClosedByWhatDiffers", "aCompactedStartIsAnError",
               "anIdleWatchKeepsUpWithCompactions", "whatIsCompactedDuringABreakIsAnError", "injectedFaultsReachTheProgram"],
    # A gRPC proxy lists itself as the only member.
    "grpc-proxy": ["membersAndMaintenance"],
    # etcd's also lacks Martlet's services, and ignores progress requests.
    "etcd-proxy": ["membersAndMaintenance", "setListAndUnset", "aWatchOfTheFutureWithholdsNoProgress", "progressIsToldToWhoAsks",
                   "progressKeepsNoHistoryBack", "aRequestForProgressOutlivesItsConnection", "frequentRequestsForProgressGetAResponse"],
}


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", [*PROXIES, "name", "prefix"])
def test_the_suite_passes(api, tmp_path, kind):
    issue_certificates(tmp_path, [])
    served = []

    def access(members: list[str], stack: contextlib.ExitStack) -> dict:
        if kind == "name":
            return {"endpoints": [member.replace("127.0.0.1", NAME) for member in members]}
        if kind == "prefix":
            with contextlib.closing(Administrator(api, [types.SimpleNamespace(endpoint=members[0])])) as administrator:
                administrator.enable_authentication()
                # The namespaces of MartletTesting.
                administrator.call("Auth/RoleGrantPermission", administrator.pb.AuthRoleGrantPermissionRequest(
                    name="app", perm={"permType": "READWRITE", "key": b"martlet-tests/", "range_end": b"martlet-tests0"}))
            return {"endpoints": members, "password": PASSWORD}
        proxy = stack.enter_context(contextlib.closing(Proxy(kind, members, tmp_path, members_use_tls=False)))
        return {"endpoints": [proxy.url], "authority": f"{tmp_path}/ca.pem" if proxy.uses_tls else None}

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            members = self.request.recv(4096).decode().replace("http://", "").split()
            served.append(members)
            with contextlib.ExitStack() as stack:
                self.request.sendall(json.dumps(access(members, stack)).encode())
                self.request.recv(1)

    skipped = "|".join(f"[./]{name}[/(]" for name in [*OWN_SURROUNDINGS, *NOT_APPLICABLE.get(kind, [])])
    # Nothing listens at two of the name's addresses.
    command = [*with_hosts(tmp_path / "hosts", ["127.0.0.2", "127.0.0.3", "127.0.0.1"]), tool("martletPackageTests.xctest"),
               "--testing-library", "swift-testing", "--filter", "^MartletClientTests", "--skip", skipped]
    with socketserver.ThreadingUnixStreamServer(f"{tmp_path}/socket", Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        variables = {"MARTLET_SURROUNDINGS": f"{tmp_path}/socket", "SWIFT_BACKTRACE": "enable=no"}
        done = subprocess.run(["timeout", "240", *command], env=os.environ | variables,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        server.shutdown()
    (tmp_path / "output").write_text(done.stdout)
    print(done.stdout.splitlines()[-1])
    assert done.returncode == 0, "\n".join(re.findall(r".*(?:recorded an issue|Fatal error).*", done.stdout))
    assert len(served) > 40
