"""Random histories with authentication, leases, alarms and membership changes on etcd 3.4 and 3.5,
which is then killed with a database that lags its log. etcd's own restart is the reference.

Plain histories must be taken over. Others have requests whose effect depends on etcd's patch
release; they may be refused, and the remedy must then work. MARTLET_LONG=1 runs 25 of each kind.
"""

import random

import pytest
from harness import free_port
from seeds import IS_LONG, make_seed
from support.etcd_recovery import CORRUPT, NOSPACE, PASSWORDS, Recovery

pytestmark = [pytest.mark.usefixtures("stubs"), pytest.mark.etcd, pytest.mark.exhaustive]
USERS, ROLES = ["ann", "bob"], ["r1", "r2"]
STEPS = 150


class History:
    def __init__(self, cluster: Recovery, chance: random.Random, is_plain: bool):
        self.client, self.chance, self.is_plain = cluster.client, chance, is_plain
        self.tokens = [""]
        self.alarms: set[int] = set()

    def key(self) -> bytes:
        return b"k%d" % self.chance.randrange(6)

    def span(self) -> dict:
        key = self.key()
        return {"key": key, "range_end": self.chance.choice([b"", b"", b"k6", b"\0", key + b"x"])}

    def token(self) -> str | None:
        """None for root. Others may be outdated."""
        if self.chance.random() < 0.4 or (self.is_plain and self.alarms):
            return None
        return self.chance.choice(self.tokens[-3:])

    def put_request(self, has_options: bool = True) -> dict:
        request = {"key": self.key(), "value": b"%d" % self.chance.randrange(1000)}
        if has_options:
            request.update(lease=self.chance.choice([0, 0, 1, 2, 3]),
                           prev_kv=self.chance.random() < 0.3)
        return request

    def put(self):
        self.client.attempt("Put", self.token(), **self.put_request())

    def delete(self):
        self.client.attempt("DeleteRange", self.token(), prev_kv=self.chance.random() < 0.3,
                            **self.span())

    def txn(self):
        token = self.token()
        is_free = token is None or not self.is_plain

        def branch() -> list:
            put = {"request_put": self.put_request(is_free)}
            nested = {"request_txn": {"success": [put]}} if is_free else put
            return [self.chance.choice([put, nested, {"request_delete_range": self.span()}])]
        compare = {"key": self.key(), "target": 0, "result": 1, "version": 1}
        self.client.attempt("Txn", token, compare=[compare], success=branch(), failure=branch())

    def grant_lease(self):
        self.client.attempt("LeaseGrant", ID=self.chance.randint(1, 3),
                            TTL=self.chance.choice([5000, 9000]))

    def revoke_lease(self):
        self.client.attempt("LeaseRevoke", self.token(), ID=self.chance.randint(1, 3))

    def compact(self):
        self.client.attempt("Compact", revision=self.chance.randrange(1, 40), physical=True)

    def login(self):
        name = self.chance.choice(USERS if self.is_plain else [*USERS, "root"])
        tokens = [self.client.login(name, password) for password in PASSWORDS]
        self.tokens += filter(None, tokens)

    def change_user(self):
        name, role = self.chance.choice(USERS), self.chance.choice(ROLES)
        method, fields = self.chance.choice([
            *[("UserAdd", {"name": name, "password": PASSWORDS[0]}),
              ("UserGrantRole", {"user": name, "role": role}), ("RoleAdd", {"name": role})] * 3,
            ("UserChangePassword", {"name": name, "password": self.chance.choice(PASSWORDS)}),
            ("UserRevokeRole", {"name": name, "role": role}),
            ("UserDelete", {"name": name}), ("RoleDelete", {"role": role})])
        self.client.attempt(method, self.token(), **fields)
        self.client.refresh()

    def change_permission(self):
        role = self.chance.choice(ROLES)
        key = self.chance.choice([b"k0", b"k2", b"k4"])
        end = self.chance.choice([b"", b"k5", b"\0", b"k5" if self.is_plain else b"k1"])
        if self.chance.random() < 0.75:
            self.client.grant(role, self.chance.randrange(3), key, end)
        else:
            self.client.attempt("RoleRevokePermission", role=role, key=key, range_end=end)
        self.client.refresh()

    def toggle_authentication(self):
        self.client.attempt("AuthDisable")
        self.client.refresh()
        self.put()
        self.client.attempt("AuthEnable")
        self.client.refresh()

    def toggle_alarm(self):
        kind = self.chance.choice([NOSPACE, NOSPACE, CORRUPT])
        if self.is_plain and self.alarms:
            kind, = self.alarms
        self.mark()
        self.alarms ^= {kind}
        self.client.alarm(kind, kind in self.alarms)
        for _ in range(3):
            self.chance.choice([self.put, self.txn, self.delete, self.revoke_lease])()
        if CORRUPT in self.alarms:
            self.alarms.remove(CORRUPT)
            self.client.alarm(CORRUPT, False)

    def change_members(self):
        learners = [m.ID for m in self.client.call("MemberList").members if not m.name]
        urls = [f"http://127.0.0.1:{free_port()}"]
        choice = self.chance.randrange(2 if self.is_plain else 3) if learners else 0
        if choice == 0:
            self.client.attempt("MemberAdd", peerURLs=urls, isLearner=True)
        elif choice == 1:
            self.client.attempt("MemberRemove", ID=learners[0])
        else:
            self.client.attempt("MemberUpdate", ID=learners[0], peerURLs=urls)

    def mark(self):
        """etcd 3.4 stores its position in the log only with a write, which alarms prevent."""
        for kind in self.alarms:
            self.client.alarm(kind, False)
        self.client.call("Put", key=b"mark")
        for kind in self.alarms:
            self.client.alarm(kind, True)

    def step(self):
        self.chance.choice([
            *[self.put] * 8, *[self.txn] * 5, *[self.login] * 4, *[self.change_permission] * 3,
            *[self.grant_lease, self.change_user, self.delete] * 2, self.revoke_lease, self.compact,
            self.toggle_authentication, self.toggle_alarm, self.change_members])()


@pytest.mark.seeded
@pytest.mark.parametrize("round_", range(25 if IS_LONG else 1))
@pytest.mark.parametrize("size, is_plain", [(1, True), (1, False), (3, True)])
@pytest.mark.parametrize("release", ["3.4", "3.5"])
def test_random_history(release, size, is_plain, round_, tmp_path):
    chance = random.Random(f"{make_seed(round_)} {release} {size} {is_plain}")
    (tmp_path / "secret").write_text("s" * 32)
    tokens = chance.choice(["simple", f"jwt,sign-method=HS256,priv-key={tmp_path}/secret"])
    flags = [f"--auth-token={tokens}", f"--snapshot-count={chance.choice([120, 100000])}",
             "--strict-reconfig-check=false", "--backend-batch-interval=1h"]
    with Recovery(release, size, flags) as cluster:
        history = History(cluster, chance, is_plain)
        for user, role in zip(USERS, ROLES):
            cluster.client.add_user(user, role)
            cluster.client.grant(role, chance.randint(1, 2), b"k0", b"k5")
        cluster.client.enable_authentication()
        freezes = [chance.randrange(STEPS // 2) for _ in cluster.members]
        for step in range(STEPS):
            for number in (number for number, at in enumerate(freezes) if at == step):
                history.mark()
                cluster.freeze_database(number)
            history.step()
        # Every member learns that the history is committed, and writes that to its log.
        for client in cluster.clients * 2:
            client.wait()
        assert cluster.compare() or not is_plain
        # Members compare their states while these writes are replicated.
        for client in cluster.clients:
            client.call("Put", key=b"after")
            assert client.wait() == []
