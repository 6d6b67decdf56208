"""Gives a member of Martlet and one of etcd 3.5 the same calls, by gRPC or as JSON, and makes their answers
comparable."""

import base64
import dataclasses
import functools
import http.client
import json
import re
import socket
import threading
import time
from collections.abc import Callable

import grpc
from google.protobuf import json_format

import harness
from random_requests import Method, localised

# What a call may take on a busy machine. Nothing waits for so long unless something is wrong.
CALL_SECONDS = 60
# When neither side has answered for this long, both are taken to wait for something that will not come.
QUIET_SECONDS = 0.2
# Nothing is restarted, so that no disk has to be waited for. A cluster keeps its leader on a busy machine.
FLAGS = {1: ["--bcrypt-cost=4", "--unsafe-no-fsync"],
         3: ["--bcrypt-cost=4", "--unsafe-no-fsync", "--election-timeout=5000", "--heartbeat-interval=500"]}

# What differs from server to server by its nature, or with the time.
VARYING = {
    "cluster_id", "member_id", "raft_term", "raftTerm", "raftIndex", "raftAppliedIndex", "leader_id",
    "dbSize", "dbSizeInUse", "dbSizeQuota", "dbSizeLive", "dbSizeHistory", "version", "storageVersion",
    "downgradeInfo", "hash", "blob",
    "remaining_bytes", "token", "name", "clientURLs", "hash_revision"}
# Methods that change nothing.
READS = {"Range", "RangeStream", "HashKV", "Hash", "Status", "LeaseTimeToLive", "LeaseLeases", "MemberList", "Leader",
         "UserGet", "UserList", "RoleGet", "RoleList", "AuthStatus", "Snapshot"}


@dataclasses.dataclass
class Call:
    """One call, as both sides get it."""
    method: Method
    messages: list
    # Of `Side.tokens`; nobody sends no token.
    user: str
    route: str | None
    # What was raised before, of AlarmType.
    alarms: frozenset[int] = frozenset()

    def __str__(self) -> str:
        how = f"POST {self.route}" if self.route else "gRPC"
        body = " ".join(json_format.MessageToJson(m, indent=None, preserving_proto_field_name=True)
                        for m in self.messages)
        return f"{self.method} as {self.user} by {how}: {body[:600]}"


@dataclasses.dataclass
class Outcome:
    """How a call ended: the status' code and text, and the answers as plain values. `waits`: it had no end
    and no answer."""
    code: str
    text: str = ""
    answers: list = dataclasses.field(default_factory=list)

    @property
    def waits(self) -> bool:
        return self.code == "waits"

    @property
    def succeeded(self) -> bool:
        return self.code in ("OK", "HTTP 200")


class Side:
    """A lone member, or a cluster that is asked through a follower."""

    def __init__(self, kind: str, size: int, methods: list[Method], release: str = harness.COMPARED_ETCD):
        self.kind = kind
        self.size = size
        self.methods = {str(method): method for method in methods}
        self.tokens: dict[str, str] = {}
        self.servers = harness.Cluster(kind, size, list(FLAGS[size]), release=release)
        self.auth_revision = 0

    def start(self) -> "Side":
        self.servers.start()
        leader = self.servers.leader()
        self.member = next((m for m in self.servers.members if m is not leader), leader)
        self.channel = grpc.insecure_channel(self.member.endpoint, options=[
            ("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1)])
        # By their peer URLs: the member that is asked, the leader and the rest.
        order = [self.member, leader, *self.servers.members]
        answer = self.ask("Cluster.MemberList")
        ids = {m.peerURLs[0]: m.ID for m in answer.members}
        self.peer_urls = list(dict.fromkeys(member.peer_url for member in order))
        self.member_ids = [ids[url] for url in self.peer_urls]
        # In which the leader is the one above.
        self.term = answer.header.raft_term
        return self

    def close(self) -> None:
        if hasattr(self, "channel"):
            self.channel.close()
        self.servers.close()

    @property
    def lives(self) -> bool:
        return self.member.process.poll() is None

    def health(self) -> str:
        """What `/health` says: its status, and whether all is well."""
        connection = http.client.HTTPConnection("127.0.0.1", self.member.port, timeout=CALL_SECONDS)
        try:
            connection.request("GET", "/health")
            answer = connection.getresponse()
            return f"{answer.status}, {json.loads(answer.read()).get('health')}"
        except (OSError, http.client.HTTPException) as error:
            return repr(error)
        finally:
            connection.close()

    def ask(self, name: str, /, caller: str = "nobody", **fields):
        """A call that is to succeed, by a user that has logged in; returns its answer."""
        return self.begin(name, caller, **fields).result()

    def ask_all(self, calls: list[tuple[str, dict]]) -> list:
        """Calls without a token that are to succeed and may be done in any order; returns their answers."""
        return [begun.result() for begun in [self.begin(name, **fields) for name, fields in calls]]

    def begin(self, name: str, /, caller: str = "nobody", **fields) -> grpc.Future:
        method = self.methods[name]
        token = self.tokens.get(caller)
        return self.channel.unary_unary(
            method.path, method.request.SerializeToString, method.response.FromString).future(
                method.request(**fields), metadata=[("token", token)] if token else None,
                timeout=CALL_SECONDS)

    def log_in(self, user: str, password: str) -> None:
        self.tokens[user] = self.ask("Auth.Authenticate", name=user, password=password).token


class Attempt(threading.Thread):
    """A call on its way to one side."""

    def __init__(self, side: Side, call: Call):
        super().__init__(daemon=True)
        self.side, self.call = side, call
        self.messages = [localised(m, side.member_ids, side.peer_urls[0]) for m in call.messages]
        self.token = side.tokens.get(call.user)
        self.outcome: Outcome | None = None
        self.stop = lambda: None
        self.is_cut = False

    def run(self) -> None:
        try:
            self.outcome = self.by_json() if self.call.route else self.by_grpc()
        except (OSError, http.client.HTTPException, ValueError, AttributeError) as error:
            self.outcome = Outcome("broken off", repr(error))

    def cut(self) -> None:
        """Ends the call, also when it has not begun yet."""
        self.is_cut = True
        self.stop()

    def begun(self, stop: Callable[[], object]) -> None:
        self.stop = stop
        if self.is_cut:
            stop()

    def is_complete(self, answers: list[dict]) -> bool:
        """Whether nothing more is to be waited for."""
        if str(self.call.method) == "Watch.Watch":
            # Each watch is said to be created, also one that is refused.
            return (sum(answer.get("created", False) for answer in answers)
                    == sum(message.HasField("create_request") for message in self.messages))
        return self.call.method.name in ("Observe", "Watch")

    def by_grpc(self) -> Outcome:
        method = self.call.method
        call = self.side.channel.stream_stream(
            method.path, method.request.SerializeToString, method.response.FromString)(
                iter(self.messages), timeout=CALL_SECONDS,
                metadata=[("token", self.token)] if self.token else None)
        self.begun(call.cancel)
        answers = []
        try:
            for message in call:
                answers.append(json_format.MessageToDict(message, preserving_proto_field_name=True))
                if self.is_complete(answers):
                    call.cancel()
                    return self.done("OK", "", answers)
        except grpc.RpcError:
            pass
        return self.done(call.code().name, call.details(), answers)

    def by_json(self) -> Outcome:
        body = "\n".join(json_format.MessageToJson(m, indent=None, preserving_proto_field_name=True)
                         for m in self.messages)
        connection = http.client.HTTPConnection("127.0.0.1", self.side.member.port, timeout=CALL_SECONDS)
        try:
            connection.connect()
            self.begun(functools.partial(connection.sock.shutdown, socket.SHUT_RDWR))
            connection.request("POST", self.call.route, body,
                               {"Authorization": self.token} if self.token else {})
            answer = connection.getresponse()
            values = []
            while line := answer.readline():
                if not line.strip():
                    continue
                value = json.loads(line)
                values.append(value.get("result", value))
                if self.call.method.responses_stream and self.is_complete(values):
                    break
            error = values[-1] if values and answer.status != 200 else {}
            if values and isinstance(values[-1].get("error"), dict):
                # How streams tell of it, also when they have begun.
                error = values.pop()["error"]
            if error:
                code = error.get("code", error.get("grpc_code"))
                return self.done(f"HTTP {answer.status}, {code}", error.get("message", ""), [])
            return self.done(f"HTTP {answer.status}", "", values)
        finally:
            connection.close()

    def done(self, code: str, text: str, answers: list) -> Outcome:
        if str(self.call.method) == "Watch.Watch":
            # Events, progress and news of compaction come when they come.
            answers = [a for a in answers if "error" in a or a.get("created")
                       or a.get("canceled") and not a.get("compact_revision")]
        if self.call.method.name == "Snapshot":
            # Files of another format, in pieces of another size.
            answers = []
        return Outcome(code, text, [self.plain(answer) for answer in answers])

    def plain(self, value, name: str = ""):
        """Without what varies."""
        method = self.call.method.name
        if name == "compact_revision" and value == "-1":
            # Nothing was compacted; 0 when that was asked for.
            return "0"
        if isinstance(value, dict):
            keep = {"name"} if "lease" in value or "rev" in value else set()
            if method == "HashKV" and "header" in value:
                value = {"compact_revision": "0", **value}
            return {k: self.plain(v, k) for k, v in value.items() if k not in VARYING - keep}
        if isinstance(value, list):
            parts = [self.plain(v, name) for v in value]
            if name == "peerURLs":
                return sorted(set(parts))
            # Members are sorted by their IDs. Only a leader knows which lease ends first.
            is_unsorted = name == "members" or name == "leases" and self.side.size > 1
            return sorted(parts, key=repr) if is_unsorted else parts
        if name in ("ID", "memberID", "leader", "lease") and value != "0":
            known = {str(i): f"member {place}" for place, i in enumerate(self.side.member_ids)}
            # Servers choose large numbers at random.
            return known.get(str(value), "chosen" if len(str(value)) > 9 else value)
        if name == "TTL" and method == "LeaseTimeToLive":
            return "some" if int(value) > 0 else value
        if name == "authRevision":
            return int(value) - self.side.auth_revision
        if name == "peerURLs":
            urls = self.side.peer_urls
            return f"URL {urls.index(value)}" if value in urls else value
        if name == "errors":
            return re.sub(r"memberID:\d+", "memberID", value)
        if name == "key" and isinstance(value, str):
            return plain_key(value)
        return value


def plain_key(text: str) -> str:
    """A key as base64, without the number of a lease that a server chose for a lock."""
    return re.sub(rb"/[0-9a-f]{9,16}$", b"/chosen", base64.b64decode(text)).decode("latin-1")


def ask(sides: list[Side], call: Call, quiet_seconds: float = QUIET_SECONDS) -> list[Outcome]:
    """What each side says to a call that all get at the same time."""
    attempts = [Attempt(side, call) for side in sides]
    for attempt in attempts:
        attempt.start()
    quiet = time.monotonic() + quiet_seconds
    for attempt in attempts:
        attempt.join(max(0.0, quiet - time.monotonic()))
    is_cut = may_wait(call) and all(attempt.is_alive() for attempt in attempts)
    if is_cut:
        for attempt in attempts:
            attempt.cut()
    for attempt in attempts:
        attempt.join(2 * CALL_SECONDS)
        assert not attempt.is_alive(), f"{attempt.side.kind} does not end {call}"
    # One may have answered in the last moment.
    return [Outcome("waits") if is_cut else attempt.outcome for attempt in attempts]


def may_wait(call: Call) -> bool:
    """Whether a call may have to wait for others for ever."""
    return call.method.name in ("Lock", "Campaign", "Observe", "Watch", "Downgrade")
