"""The mock of S3, on an address that the machines and the pods can reach."""

import http.server
import itertools
import threading
import time

import s3_servers
from support.mock_bucket import ACCOUNT, URL, MockBucket


class Bucket(http.server.ThreadingHTTPServer):
    url = URL

    def __init__(self, address: str):
        super().__init__((address, 0), s3_servers.Exchange)
        self.variables = ACCOUNT.environment(f"http://{address}:{self.server_port}")
        # While it is busy, requests are slow, and some are rejected.
        self.is_busy = False
        self._objects, self._numbers = MockBucket(), itertools.count(1)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def fault_for(self, _: s3_servers.Exchange) -> s3_servers.Fault:
        if self.is_busy:
            time.sleep(0.15)
            if next(self._numbers) % 10 == 0:
                return s3_servers.error(503, "SlowDown")
        return self._objects

    def handle_error(self, *_: object) -> None:
        """Killed members break their connections."""
