"""The /metrics of `grpc-proxy`, which OpenShift uses to put TLS in front of a member's metrics."""

import collections
import re
import ssl
import subprocess
import urllib.error
import urllib.request

import pytest
from harness import Member, free_port, martlet_binary
from sidecars import proxy
from support.unlinted import Files, TLSMember, mutual

pytestmark = pytest.mark.slow


def families(url: str, context: ssl.SSLContext | None = None) -> collections.Counter:
    with urllib.request.urlopen(url, timeout=60, context=context) as response:
        return collections.Counter(re.findall(r"^# TYPE (\w+)", response.read().decode(), re.MULTILINE))


def test_the_metrics_of_a_member_with_client_certificates(tmp_path):
    files = Files(tmp_path)
    upstream, own = (f"https://127.0.0.1:{free_port()}" for _ in range(2))
    flags = [f"--metrics-addr={own}", f"--cacert={files.ca.certificate}",
             f"--cert={files.alice[0]}", f"--key={files.alice[1]}",
             f"--cert-file={files.server[0]}", f"--key-file={files.server[1]}",
             f"--trusted-ca-file={files.ca.certificate}"]
    with (TLSMember("martlet", files, [*mutual(files), f"--listen-metrics-urls={upstream}"],
                    files.alice) as member, proxy(upstream, flags=flags) as sidecar):
        for base in (own, f"https://{sidecar.endpoint}"):
            assert "etcd_server_has_leader" in families(f"{base}/metrics", member.context())
        with pytest.raises(OSError):
            families(f"{own}/metrics", ssl.create_default_context(cafile=files.ca.certificate))
        assert "cert has non empty Common Name (alice)" in sidecar.log()


@pytest.mark.parametrize("kind", ["martlet", "etcd"])
def test_each_metric_appears_once_and_a_dead_member_is_an_error(kind):
    with Member(kind) as member, proxy(f"127.0.0.1:{free_port()}", member.endpoint) as sidecar:
        found = families(f"http://{sidecar.endpoint}/metrics")
        assert found["etcd_server_has_leader"] == found["etcd_grpc_proxy_cache_hits_total"] == 1
        member.kill()
        with pytest.raises(urllib.error.HTTPError) as failure:
            families(f"http://{sidecar.endpoint}/metrics")
        assert failure.value.code == 500 and b"Connection refused" in failure.value.read()
        own = families(f"http://{sidecar.endpoint}/proxy/metrics")
        assert own and all(name.startswith("etcd_grpc_proxy_") for name in own)


def test_https_needs_a_certificate():
    done = subprocess.run(
        [martlet_binary(), "grpc-proxy", "start", f"--endpoints=127.0.0.1:{free_port()}",
         f"--listen-addr=127.0.0.1:{free_port()}",
         f"--metrics-addr=https://127.0.0.1:{free_port()}"],
        capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 1 and "requires --cert-file" in done.stderr, done
