"""While authentication is enabled, only administrators can change the log level."""

import contextlib
import urllib.error
import urllib.request

import pytest
from damage import get
from harness import Member
from support import fixtures
from swift_client.administrator import PASSWORD, Administrator

api = fixtures.api
pytestmark = pytest.mark.slow
PATH = "/config/local/log"


def test_a_change_needs_the_root_role(api):
    with Member("martlet", ["--bcrypt-cost=4"]) as member, contextlib.closing(Administrator(api, [member])) as administrator:
        def change(level: str, token: str | None = None) -> None:
            headers = {"Authorization": token} if token else {}
            request = urllib.request.Request(f"http://{member.endpoint}{PATH}", b'{"Level":"%s"}' % level.encode(), headers, method="PUT")
            urllib.request.urlopen(request, timeout=60).close()

        def token_of(user: str) -> str:
            return administrator.call("Auth/Authenticate", api.pb.AuthenticateRequest(name=user, password=PASSWORD)).token

        change("WARN")
        administrator.enable_authentication()
        for token in (None, "invalid.1", token_of("app")):
            with pytest.raises(urllib.error.HTTPError, match="403"):
                change("DEBUG", token)
        assert "WARN" in get(member, PATH)[1]
        change("DEBUG", token_of("root"))
        assert "DEBUG" in get(member, PATH)[1]
