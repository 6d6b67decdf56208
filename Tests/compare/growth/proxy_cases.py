"""RPCs through the gRPC proxy and the gateway. Each server has its own proxy, whose cost is that of the tool."""

import socket

import harness

from growth import rpc_cases, shapes
from growth.case import Case, Data, Step, never
from growth.shapes import FLAT, LEASES, MIXED
from growth.trial import Trial


def through(role: str, step: Step, flags: str = "") -> Step:
    def run(trial: Trial) -> None:
        port = harness.free_port()
        address = f"127.0.0.1:{port}"
        advertised = f"--advertise-client-url={address}" if role == "grpc-proxy" else ""
        proxy = trial.spawn(f"server {role} start --endpoints={trial.endpoint} --listen-addr={address} {advertised} {flags}")

        def is_listening() -> bool:
            assert proxy.process.poll() is None, proxy.output()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        trial.wait_until(is_listening)
        trial.route_through(address)
        trial.rpc.revision()
        step(trial)
    return run


def proxied(step: Step, flags: str = "") -> Step:
    return through("grpc-proxy", step, flags)


def cached_gets(trial: Trial) -> None:
    """Fills the proxy's cache, and then invalidates each entry."""
    requests = [{"key": shapes.key(number), "serializable": True} for number in range(trial.size)]
    with trial.measured():
        trial.rpc.many("KV/Range", requests)
        trial.rpc.many("KV/Put", shapes.pairs(trial.size, b"new"))
    assert all(response.kvs[0].value.startswith(b"new") for response in trial.rpc.many("KV/Range", requests))


WATCHES = Data("watches", 300)
CASES = [
    Case("proxy-range", FLAT, proxied(rpc_cases.ranged())),
    Case("proxy-range-pages", FLAT, proxied(rpc_cases.pages)),
    Case("proxy-namespace", FLAT, proxied(rpc_cases.ranged(key=b"\0", range_end=b"\0"), "--namespace=k/")),
    Case("proxy-cache", FLAT.sized(200), proxied(cached_gets)),
    Case("proxy-watch-history", FLAT, proxied(rpc_cases.watch_history())),
    Case("proxy-watches-equal", WATCHES.sized(3000), proxied(rpc_cases.equal_watches)),
    Case("proxy-watches-cancel", WATCHES.sized(1000), proxied(rpc_cases.cancel_watches), never),
    Case("proxy-watches-keys", WATCHES, proxied(rpc_cases.distinct_watches)),
    Case("proxy-lease-renewals", LEASES, proxied(rpc_cases.renew)),
    Case("gateway-range-mixed", MIXED, through("gateway", rpc_cases.ranged(key=b"k/b/"))),
]
