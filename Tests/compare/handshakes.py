"""New connections with mutual TLS, each with one request: their rate, and their number per second of the server's CPU time."""

import argparse
import contextlib
import pathlib
import socket
import ssl
import statistics
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "crosslang"), str(TESTS)]

from certificate_kinds import AUTHORITY, BOTH_WAYS, Issued, Office, names
from harness import martlet_binary
from support.unlinted import SecureMember

# The kind of all keys, the intermediate certificates, whether each connection has another certificate, and whether it resumes.
CASES = {
    "P-256": ("p256", 0, False, False), "RSA 2048": ("rsa2048", 0, False, False),
    "with an intermediate": ("p256", 1, False, False), "resumed": ("p256", 0, False, True),
    "each with another certificate": ("p256", 0, True, False),
}


def context_of(issued: Issued) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(issued.chain, issued.key)
    return context


def measure(member: SecureMember, contexts: list[ssl.SSLContext], resumes: bool) -> tuple[float, float]:
    def cpu_seconds() -> float:
        threads = pathlib.Path(f"/proc/{member.process.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    session, start, cpu = None, time.monotonic(), cpu_seconds()
    for context in contexts:
        plain = socket.create_connection(("127.0.0.1", member.port))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with context.wrap_socket(plain, session=session) as connection:
            connection.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
            assert connection.recv(1000).startswith(b"HTTP/1.1 200")
            assert connection.session_reused == (session is not None)
            session = session or (connection.session if resumes else None)
    return len(contexts) / (time.monotonic() - start), len(contexts) / (cpu_seconds() - cpu)


def run(case: str, programs: list[str], count: int, rounds: int) -> list[list[float]]:
    """The medians of each program. The programs take turns."""
    key, intermediates, varies, resumes = CASES[case]
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        office = Office(pathlib.Path(folder))
        root = office.issue("root", None, *AUTHORITY, key=key)
        above = [office.issue("intermediate", root, *AUTHORITY, key=key)] * intermediates
        leaves = [office.issue(f"leaf{number}", [*above, root][0], BOTH_WAYS, names("IP:127.0.0.1"), key=key).showing(*above)
                  for number in range(count if varies else 1)]
        contexts = [context_of(leaf) for leaf in leaves] * (count // len(leaves))
        members = []
        for program in programs:
            member = SecureMember("martlet", office, leaves[0], [f"--trusted-ca-file={root.certificate}", "--client-cert-auth"])
            member.command = [program, *member.command()[1:]].copy
            members.append(stack.enter_context(member))
        results = [[measure(member, contexts, resumes) for member in members] for _ in range(rounds)]
    return [[statistics.median(figures) for figures in zip(*own)] for own in zip(*results)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", help="another martlet; the ratios to it are in parentheses")
    parser.add_argument("--smoke", action="store_true", help="run each case briefly")
    arguments = parser.parse_args()
    programs = [martlet_binary(), *filter(None, [arguments.baseline])]
    print("| certificates | connections/s | per second of the server's CPU |\n|---|---|---|")
    for case in CASES:
        own, *others = run(case, programs, *((10, 1) if arguments.smoke else (1000, 3)))
        cells = [f"{value:,.0f}" + "".join(f" ({value / other[index]:.2f})" for other in others)
                 for index, value in enumerate(own)]
        print(f"| {case} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
