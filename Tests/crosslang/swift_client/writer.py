"""The only writer of the keys that the workers watch. It learns the outcome of every transaction."""

import concurrent.futures
import contextlib
import random
import threading
import time

from swift_client.administrator import Administrator
from swift_client.history import DATA, Change, History, State

HEAD = f"{DATA}/head"


class Writer:
    def __init__(self, administrator: Administrator, history: History, seed: int):
        self.administrator, self.changes = administrator, history.changes
        self.random = random.Random(seed)
        self.state = State(None, 0, {}, [])
        # No transaction is in flight while another thread holds it.
        self.lock = threading.RLock()

    def write(self) -> None:
        with self.lock:
            start, number = time.monotonic(), str(len(self.changes))
            values = {HEAD: number}
            for key in (f"{DATA}/{name}" for name in self.random.sample("abcd", self.random.randrange(3))):
                values[key] = "" if key in self.state.content and self.random.random() < 0.4 else number
            read = {"request_range": {"key": HEAD.encode()}}
            writes = [{"request_put": {"key": key.encode(), "value": value.encode()}} if value
                      else {"request_delete_range": {"key": key.encode()}} for key, value in values.items()]
            response = self.administrator.call("KV/Txn", self.administrator.pb.TxnRequest(
                compare=[{"key": HEAD.encode(), "target": "MOD", "mod_revision": self.state.revision}],
                success=[*writes, read], failure=[read]))
            head = response.responses[-1].response_range.kvs[0]
            assert head.value.decode() == number, "the cluster has lost a write"
            content = {key: value for key, value in (self.state.content | values).items() if value}
            self.state = State(self.state, head.mod_revision, content, [f"{k}={v}" for k, v in values.items()])
            self.changes.append(Change(start, time.monotonic(), self.state))

    def continue_after_restore(self, start: float) -> None:
        head = next(kv for kv in self.administrator.read(DATA).kvs if kv.key.decode() == HEAD)
        self.state = self.changes[int(head.value)].state
        self.changes.append(Change(start, time.monotonic(), self.state))

    @contextlib.contextmanager
    def running(self):
        stop = threading.Event()

        def run() -> None:
            while not stop.wait(0.3):
                self.write()

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            result = pool.submit(run)
            try:
                yield
            finally:
                stop.set()
            result.result()
