"""Pages of other sites in Chromium have no access unless --cors names their origin. Other programs are served under any name."""

import contextlib
import http.client
import http.server
import json
import ssl
import subprocess
import threading
from collections.abc import Iterator

import pytest
import sidecars
from browser import Browser, Page
from certificates import Authority
from harness import Member, free_port
from member_tools import succeed
from support import v2
from websocket_client import WebSocket

pytestmark = pytest.mark.slow

# `attempt` gives the response's text, or null if the browser withholds it.
PAGE = b"""<!doctype html><title>page</title><body><script>
const attempt = (url, options) => fetch(url, options).then((response) => response.text(), () => null);
const post = (url, body, options) => attempt(url, {method: "POST", body: JSON.stringify(body), ...options});
const exchange = (url, body) => new Promise((resolve) => {
  const socket = new WebSocket(url.replace("http", "ws"));
  socket.onopen = () => socket.send(JSON.stringify(body));
  socket.onmessage = (event) => resolve(event.data);
  socket.onclose = () => resolve(null);
});
const framed = (url) => new Promise((resolve) => {
  const frame = Object.assign(document.createElement("iframe"), {src: url});
  frame.onload = () => resolve(frame.contentDocument?.body.innerText ?? null);
  document.body.append(frame);
});
const submit = (url) => new Promise((resolve) => {
  document.body.innerHTML = `<iframe name=out></iframe><form method=post target=out action="${url}"><input name=value value=x></form>`;
  document.querySelector("iframe").onload = () => resolve(null);
  document.forms[0].submit();
});
// A Put of the key "g".
const call = (base) => fetch(base + "/etcdserverpb.KV/Put", {method: "POST", headers: {"content-type": "application/grpc"},
  body: new Uint8Array([0, 0, 0, 0, 3, 10, 1, 103])}).then((response) => response.headers.get("grpc-status") ?? "0", () => null);
</script>"""
READ, WRITE, DELETE = '{key: btoa("key")}', '{key: btoa("written")}', '{key: "AA==", range_end: "AA=="}'
REFUSAL = "--cors names its origin"
# The headers that a page may set, to look like another program.
DISGUISES = ["{}", '{"User-Agent": "curl/8.5.0", "Accept-Language": ""}', '{"Range": "bytes=0-", "Accept-Language": "*"}',
             '{"Upgrade-Insecure-Requests": "1", "Sec-Fetch-Mode": "cors", "Sec-Fetch-Dest": "document"}']


class PageHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(PAGE)

    def log_message(self, *_) -> None:
        pass


@contextlib.contextmanager
def page_server(port: int, certificate: tuple[str, str] | None = None) -> Iterator[None]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", port), PageHandler) as server:
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


@contextlib.contextmanager
def page_of(browser: Browser, host: str, port: int, certificate: tuple[str, str] | None = None) -> Iterator[Page]:
    """A page whose server has ended."""
    with Page(browser) as page:
        with page_server(port, certificate):
            page.open(f"{'https' if certificate else 'http'}://{host}:{port}/")
            page.wait("document.title == 'page' && document.readyState == 'complete'")
        yield page


@contextlib.contextmanager
def rebound_page(browser: Browser, port: int, certificate: tuple[str, str] | None = None) -> Iterator[Page]:
    """A page whose own origin has come to lead to `port`, as after a change of its DNS record."""
    relay = sidecars.gateway(f"127.0.0.1:{port}")
    with page_of(browser, "evil.test", relay.port, certificate) as page, relay:
        # The browser may have kept a spare connection to the page's server.
        while page.run("attempt('/version', {cache: 'no-store'})") == PAGE.decode():
            pass
        yield page


class Site(Member):
    """A member with a key in each API, and with further ports for metrics and for TLS."""

    def __init__(self, certificate: tuple[str, str], *flags: str):
        super().__init__("martlet")
        self.certificate = certificate
        self.metrics_port, self.tls_port = free_port(), free_port()
        self.url = f"http://{self.endpoint}"
        self.flags = [f"--listen-client-urls={self.url},https://127.0.0.1:{self.tls_port}", f"--cert-file={certificate[0]}",
                      f"--key-file={certificate[1]}", f"--listen-metrics-urls=http://127.0.0.1:{self.metrics_port}", *flags]

    def fill(self) -> None:
        succeed(self, "put", "key", "secret")
        v2.ask(self, "PUT", "/key", value="secret")

    def revision(self) -> int:
        return json.loads(succeed(self, "get", "key", "-w=json").stdout)["header"]["revision"]


@pytest.fixture(scope="module")
def certificate(tmp_path_factory) -> tuple[str, str]:
    return Authority(tmp_path_factory.mktemp("authority")).issue("server")


@pytest.fixture(scope="module")
def running(certificate) -> Iterator[Site]:
    site = Site(certificate)
    with site:
        yield site


@pytest.fixture
def site(running: Site) -> Iterator[Site]:
    """Has no --cors. The test must not change its keys."""
    running.fill()
    revision = running.revision()
    yield running
    assert running.revision() == revision


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    # Ignoring certificates stands for a user who has accepted a self-signed one.
    with Browser("--host-resolver-rules=MAP *.test 127.0.0.1, MAP localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                 "--no-proxy-server", "--ignore-certificate-errors") as started:
        yield started


def requests_to(base: str) -> list[str]:
    """Expressions that read or write in every way."""
    return [
        f"post('{base}/v3/kv/range', {READ})", f"attempt('{base}/v2/keys/key')", f"attempt('{base}/v2/members')",
        f"attempt('{base}/metrics')", f"attempt('{base}/debug/vars')", f"framed('{base}/v2/keys/key')",
        f"exchange('{base}/v3/kv/range', {READ})", f"exchange('{base}/v3/kv/put', {WRITE})",
        f"post('{base}/v3/kv/put', {WRITE}, {{mode: 'no-cors', referrerPolicy: 'no-referrer'}})",
        f"post('{base}/v3beta/kv/put', {WRITE}, {{headers: {{'content-type': 'application/json'}}}})",
        f"attempt('{base}/v2/keys/written?value=x', {{method: 'PUT'}})", f"submit('{base}/v2/keys/queue')",
        f"post('{base}/v3/kv/deleterange', {DELETE})",
    ]


def assert_refused(page: Page, expressions: list[str]) -> None:
    served = {expression: text for expression in expressions if (text := page.run(expression)) and REFUSAL not in text}
    assert not served


@pytest.mark.tools
@pytest.mark.parametrize("host", ["evil.test", "localhost"])
def test_another_site_has_no_access(browser, site, host):
    with page_of(browser, host, free_port()) as page:
        for base in (site.url, f"http://member.test:{site.port}", f"https://127.0.0.1:{site.tls_port}"):
            assert_refused(page, [*requests_to(base), f"call('{base}')"])
        assert_refused(page, [f"attempt('http://127.0.0.1:{site.metrics_port}/metrics')", f"attempt('{site.peer_url}/members')"])


@pytest.mark.tools
def test_a_name_that_leads_to_the_member_gives_no_access(browser, site):
    with rebound_page(browser, site.port) as page:
        for headers in DISGUISES:
            assert REFUSAL in page.run(f"attempt('/v2/keys/key', {{headers: {headers}, referrerPolicy: 'no-referrer'}})")
        assert_refused(page, requests_to(page.run("origin")))


@pytest.mark.tools
def test_a_name_that_leads_to_the_tls_port_gives_no_access(browser, site):
    with rebound_page(browser, site.tls_port, site.certificate) as page:
        assert page.run("call('')") == "7"
        assert_refused(page, requests_to(page.run("origin")))


@pytest.mark.tools
def test_a_name_that_leads_to_another_port_gives_no_access(browser, site):
    with sidecars.proxy(site.endpoint) as proxy:
        for port, path in ((site.metrics_port, "/metrics"), (site.peer_port, "/members"), (proxy.port, "/metrics")):
            with rebound_page(browser, port) as page:
                assert REFUSAL in page.run(f"attempt('{path}')")


@pytest.mark.tools
def test_a_page_makes_no_call_at_the_proxy(browser, site):
    flags = [f"--cert-file={site.certificate[0]}", f"--key-file={site.certificate[1]}"]
    with sidecars.proxy(site.endpoint, flags=flags) as proxy, rebound_page(browser, proxy.port, site.certificate) as page:
        assert page.run("call('')") == "7"
        assert page.run(f"call('https://{proxy.endpoint}')") is None


@pytest.mark.tools
def test_only_a_named_origin_has_access(browser, certificate):
    port = free_port()
    site = Site(certificate, f"--cors=http://app.test:{port}")
    with site:
        site.fill()
        revision = site.revision()
        with page_of(browser, "evil.test", port) as page:
            assert_refused(page, requests_to(site.url))
        assert site.revision() == revision
        with page_of(browser, "app.test", port) as page:
            for base in (site.url, f"http://member.test:{site.port}", f"https://127.0.0.1:{site.tls_port}"):
                assert "c2VjcmV0" in page.run(f"post('{base}/v3/kv/range', {READ}, {{headers: {{'content-type': 'application/json'}}}})")
                assert "c2VjcmV0" in page.run(f"exchange('{base}/v3/kv/range', {READ})")
                assert "secret" in page.run(f"attempt('{base}/v2/keys/key')")
                assert '"set"' in page.run(f"attempt('{base}/v2/keys/written?value=x', {{method: 'PUT'}})")


@pytest.mark.tools
def test_a_user_can_open_an_address(browser, certificate):
    with Site(certificate, "--advertise-client-urls=http://member.test:2379") as member, Page(browser) as page:
        for host, text in (("localhost", '"health"'), ("127.0.0.1", '"health"'), ("member.test", '"health"'), ("evil.test", REFUSAL)):
            page.open(f"http://{host}:{member.port}/health")
            page.see(text)


PROGRAMS = [
    {},
    {"User-Agent": "node", "Accept-Language": "*", "Accept-Encoding": "gzip, deflate", "Sec-Fetch-Mode": "cors"},
    {"User-Agent": "Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.19045; en-US) PowerShell/7.4.6"},
    {"User-Agent": "python-requests/2.32.3", "Accept-Encoding": "gzip, deflate", "Connection": "keep-alive"},
    {"User-Agent": "Java/17.0.13", "Accept": "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"},
    {"User-Agent": "kube-probe/1.33", "Accept": "*/*", "Connection": "close"},
    {"User-Agent": "Prometheus/3.5.0", "Accept-Encoding": "gzip", "X-Prometheus-Scrape-Timeout-Seconds": "10"},
]


def status(port: int, method: str, path: str, headers: dict[str, str]) -> int:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request(method, path, '{"key": "AA=="}' if method == "POST" else None, {"Host": "any.example:1", **headers})
        return connection.getresponse().status


@pytest.mark.fast
def test_programs_are_served_under_any_name(site):
    with sidecars.gateway(site.endpoint) as gateway, sidecars.proxy(site.endpoint) as proxy:
        for port, method, path in ((gateway.port, "POST", "/v3/kv/range"), (gateway.port, "GET", "/v2/keys/key"),
                                   (site.metrics_port, "GET", "/readyz"), (site.peer_port, "GET", "/members"),
                                   (proxy.port, "GET", "/proxy/metrics")):
            assert [status(port, method, path, headers) for headers in PROGRAMS] == [200] * len(PROGRAMS), path
            assert status(port, method, path, {"Origin": "http://evil.example"}) == 403, path
        # What Firefox sends for a page that disguises its request to its own name.
        assert status(site.port, "GET", "/v2/keys/key", {"User-Agent": "curl", "Accept-Language": "", "Accept-Encoding": "gzip, deflate"}) == 403
        assert b"secret" in subprocess.check_output(
            ["curl", "-sS", "--noproxy", "*", "--connect-to", f"::{gateway.endpoint}", "http://any.example/v2/keys/key"], timeout=60)
    # Python's websocket-client names the server as the origin.
    for origin, expected in (("http://a", 101), ("http://evil.example", 403)):
        with WebSocket(site.port, "/v3/watch", f"Origin: {origin}") as socket:
            assert socket.status == expected
