"""The section Auth of SEMANTICS.md, line by line."""

import base64
import hashlib
import hmac
import json
import pathlib
import queue
import random
import subprocess
import threading
import time

import grpc
import pytest

from cluster_load import eventually
from semantics import Code, Server, WatchStream, failure, prefix_end, wait_until

SERVER_FLAGS = ["--bcrypt-cost=4"]
READ, WRITE, BOTH = 0, 1, 2

INVALID, PRECONDITION = Code.INVALID_ARGUMENT, Code.FAILED_PRECONDITION
NO_USER_NAME = (INVALID, "etcdserver: user name is empty")
NO_ROLE_NAME = (INVALID, "etcdserver: role name is empty")
NO_USER = (PRECONDITION, "etcdserver: user name not found")
NO_ROLE = (PRECONDITION, "etcdserver: role name not found")
USER_EXISTS = (PRECONDITION, "etcdserver: user name already exists")
ROLE_EXISTS = (PRECONDITION, "etcdserver: role name already exists")
NOT_GRANTED = (PRECONDITION, "etcdserver: role is not granted to the user")
NO_PERMISSION = (PRECONDITION, "etcdserver: permission is not granted to the role")
DISABLED = (PRECONDITION, "etcdserver: authentication is not enabled")
FAILED = (INVALID, "etcdserver: authentication failed, invalid user ID or password")
MANAGEMENT = (INVALID, "etcdserver: invalid auth management")
DENIED = (Code.PERMISSION_DENIED, "etcdserver: permission denied")
BAD_TOKEN = (Code.UNAUTHENTICATED, "etcdserver: invalid auth token")
OLD = (INVALID, "etcdserver: revision of auth store is old")


class Management:
    """The calls of the Auth service in short; what is asked of whom is said by `client`."""

    def __init__(self, client):
        import auth_pb2
        self.client, self.pb, self.perms = client, client.pb, auth_pb2

    def enable(self):
        return self.client.auth.AuthEnable(self.pb.AuthEnableRequest())

    def disable(self):
        return self.client.auth.AuthDisable(self.pb.AuthDisableRequest())

    def login(self, name, password):
        return self.client.auth.Authenticate(
            self.pb.AuthenticateRequest(name=name, password=password)).token

    def add_user(self, name, password="", no_password=False, **options):
        return self.client.auth.UserAdd(self.pb.AuthUserAddRequest(
            name=name, password=password,
            options=self.perms.UserAddOptions(no_password=no_password), **options))

    def get_user(self, name):
        return list(self.client.auth.UserGet(self.pb.AuthUserGetRequest(name=name)).roles)

    def users(self):
        return list(self.client.auth.UserList(self.pb.AuthUserListRequest()).users)

    def delete_user(self, name):
        return self.client.auth.UserDelete(self.pb.AuthUserDeleteRequest(name=name))

    def change_password(self, name, password):
        return self.client.auth.UserChangePassword(
            self.pb.AuthUserChangePasswordRequest(name=name, password=password))

    def grant_role(self, user, role):
        return self.client.auth.UserGrantRole(
            self.pb.AuthUserGrantRoleRequest(user=user, role=role))

    def revoke_role(self, user, role):
        return self.client.auth.UserRevokeRole(
            self.pb.AuthUserRevokeRoleRequest(name=user, role=role))

    def add_role(self, name):
        return self.client.auth.RoleAdd(self.pb.AuthRoleAddRequest(name=name))

    def get_role(self, name):
        reply = self.client.auth.RoleGet(self.pb.AuthRoleGetRequest(role=name))
        return [(p.permType, p.key, p.range_end) for p in reply.perm]

    def roles(self):
        return list(self.client.auth.RoleList(self.pb.AuthRoleListRequest()).roles)

    def delete_role(self, name):
        return self.client.auth.RoleDelete(self.pb.AuthRoleDeleteRequest(role=name))

    def grant(self, role, kind, key, end=b""):
        return self.client.auth.RoleGrantPermission(self.pb.AuthRoleGrantPermissionRequest(
            name=role, perm=self.perms.Permission(permType=kind, key=key, range_end=end)))

    def revoke(self, role, key, end=b""):
        return self.client.auth.RoleRevokePermission(
            self.pb.AuthRoleRevokePermissionRequest(role=role, key=key, range_end=end))

    def status(self):
        return self.client.auth.AuthStatus(self.pb.AuthStatusRequest())


class Realm:
    """A server with auth on. Users are made as the tests need them."""

    def __init__(self, server):
        self.server, self.pb, self.kind, self.count = server, server.pb, server.kind, 0
        off = Management(server)
        off.add_user("root", "root's password")
        off.add_role("root")
        off.grant_role("root", "root")
        off.enable()

    @property
    def root(self):
        """Root with a fresh token."""
        return self.as_user("root", "root's password")

    @property
    def manage(self):
        return Management(self.root)

    def as_user(self, name, password):
        return self.server.with_token(Management(self.server).login(name, password))

    def user(self, *permissions, roles=1):
        """A client of a new user whose roles hold the permissions, one after the other."""
        self.count += 1
        name, manage = f"u{self.count}", self.manage
        manage.add_user(name, "pw")
        for number in range(roles):
            role = f"r{self.count}.{number}"
            manage.add_role(role)
            manage.grant_role(name, role)
        for number, permission in enumerate(permissions):
            manage.grant(f"r{self.count}.{number % roles}", *permission)
        client = self.as_user(name, "pw")
        client.name, client.role = name, f"r{self.count}.0"
        return client


@pytest.fixture(scope="module")
def realm(server):
    with Server(server.kind, SERVER_FLAGS) as running:
        yield Realm(running)


def only_martlet(server, reason):
    if server.kind == "etcd":
        pytest.skip(reason)


def not_before(release, server, reason):
    if server.predates(release):
        pytest.skip(reason)


# Enable needs user root with role root.


def test_enable_needs_root_with_role_root(stubs, server):
    with Server(server.kind, SERVER_FLAGS) as fresh:
        auth = Management(fresh)
        assert failure(auth.enable) == (PRECONDITION, "etcdserver: root user does not exist")
        auth.disable()
        assert failure(auth.login, "root", "pw") == DISABLED
        auth.add_user("root", "pw")
        without = (PRECONDITION, "etcdserver: root user does not have root role")
        assert failure(auth.enable) == without
        auth.add_role("other")
        auth.grant_role("root", "other")
        assert failure(auth.enable) == without
        fresh.put(b"still", b"open")
        auth.grant_role("root", "root")
        auth.enable()
        assert failure(fresh.put, b"no longer") == NO_USER_NAME
        root = fresh.with_token(auth.login("root", "pw"))
        Management(root).enable()
        root.put(b"root", b"may")
        Management(root).disable()
        fresh.put(b"again", b"open")


def test_changes_to_auth_make_no_revision(server):
    auth = Management(server)
    before = server.revision()
    replies = [auth.add_user("rev", "x"), auth.add_role("rev"), auth.grant_role("rev", "rev"),
               auth.grant("rev", READ, b"k"), auth.delete_role("rev"), auth.delete_user("rev")]
    assert {reply.header.revision for reply in replies} == {before} == {server.revision()}
    assert all(r.header.member_id and r.header.cluster_id and r.header.raft_term for r in replies)


# Users, roles and permissions, with auth off.


def test_users(server):
    auth = Management(server)
    assert failure(auth.add_user, "", "x") == NO_USER_NAME
    for name in ("bob", "alice", "carol"):
        auth.add_user(name, "x")
    assert failure(auth.add_user, "bob", "y") == USER_EXISTS
    assert auth.users() == ["alice", "bob", "carol"] and auth.get_user("bob") == []
    for call in (auth.get_user, auth.delete_user):
        assert failure(call, "nobody") == NO_USER
    assert failure(auth.change_password, "nobody", "x") == NO_USER
    auth.delete_user("bob")
    assert failure(auth.get_user, "bob") == NO_USER
    assert auth.users() == ["alice", "carol"]


def test_roles(server):
    auth = Management(server)
    assert failure(auth.add_role, "") == NO_ROLE_NAME
    for role in ("writer", "reader", "admin"):
        auth.add_role(role)
    assert failure(auth.add_role, "admin") == ROLE_EXISTS
    assert auth.roles() == ["admin", "reader", "writer"]
    assert failure(auth.get_role, "none") == NO_ROLE and auth.get_role("admin") == []
    assert failure(auth.delete_role, "none") == NO_ROLE
    auth.add_user("of roles", "x")
    for role in ("writer", "admin", "reader"):
        auth.grant_role("of roles", role)
    auth.grant_role("of roles", "admin")
    assert auth.get_user("of roles") == ["admin", "reader", "writer"]
    assert failure(auth.grant_role, "nobody", "admin") == NO_USER
    assert failure(auth.grant_role, "of roles", "none") == NO_ROLE
    auth.revoke_role("of roles", "reader")
    assert failure(auth.revoke_role, "of roles", "reader") == NOT_GRANTED
    assert failure(auth.revoke_role, "of roles", "none") == NOT_GRANTED
    assert failure(auth.revoke_role, "nobody", "admin") == NO_USER
    auth.delete_role("writer")
    assert auth.get_user("of roles") == ["admin"]
    for role in ("reader", "admin"):
        auth.delete_role(role)


def test_permissions_of_a_role(server):
    auth = Management(server)
    auth.add_role("p")
    assert failure(auth.grant, "none", READ, b"a") == NO_ROLE
    for permission in ((READ, b"b"), (READ, b"a"), (BOTH, b"a", b"c"), (WRITE, b"b", b"\0")):
        auth.grant("p", *permission)
    # The same range again changes what may be done with it.
    auth.grant("p", WRITE, b"a")
    assert auth.get_role("p") == [
        (WRITE, b"a", b""), (BOTH, b"a", b"c"), (READ, b"b", b""), (WRITE, b"b", b"\0")]
    assert failure(auth.revoke, "p", b"z") == NO_PERMISSION
    assert failure(auth.revoke, "p", b"a", b"b") == NO_PERMISSION
    assert failure(auth.revoke, "none", b"a") == NO_ROLE
    auth.revoke("p", b"a")
    auth.revoke("p", b"b", b"\0")
    assert auth.get_role("p") == [(BOTH, b"a", b"c"), (READ, b"b", b"")]


def test_permission_not_given(server):
    not_before("3.5", server, "etcd 3.4 dies of it (mended in 3.5)")
    auth = Management(server)
    auth.add_role("not given")
    call = server.auth.RoleGrantPermission
    assert failure(call, server.pb.AuthRoleGrantPermissionRequest(name="not given")) == (
        INVALID, "etcdserver: permission not given")


# Token in metadata `token` or `authorization` (3.7: a `Bearer ` prefix is allowed).


def test_wrong_passwords(realm):
    user = realm.user()
    login = Management(realm.server).login
    assert login(user.name, "pw")
    for name, password in ((user.name, "PW"), (user.name, ""), (user.name, "pw "),
                           ("nobody", "pw"), ("", ""), ("root", "pw")):
        assert failure(login, name, password) == FAILED


def test_users_without_a_password(realm):
    realm.manage.add_user("certificate only", no_password=True)
    login = Management(realm.server).login
    refusal = (Code.UNKNOWN, "auth: authentication failed, password was given for no password user")
    for password in ("", "x"):
        assert failure(login, "certificate only", password) == refusal
    realm.manage.change_password("certificate only", "now with one")
    assert failure(login, "certificate only", "now with one") == refusal


@pytest.mark.parametrize("name", ["token", "authorization", "Authorization"])
def test_where_the_token_may_be(realm, name, key):
    token = realm.root.token
    call = realm.server.kv.Put
    request = realm.pb.PutRequest(key=key)
    assert call(request, metadata=[(name.lower(), token)]).header.revision


def test_bearer(realm, key):
    only_martlet(realm.server, "since 3.7")
    call = realm.server.kv.Put
    metadata = [("authorization", "Bearer " + realm.root.token)]
    assert call(realm.pb.PutRequest(key=key), metadata=metadata).header.revision


def test_no_token_and_bad_tokens(realm, key):
    get, request = realm.server.kv.Range, realm.pb.RangeRequest(key=key)
    assert failure(get, request) == NO_USER_NAME
    assert failure(get, realm.pb.RangeRequest(key=key, serializable=True)) == NO_USER_NAME
    good = realm.root.token
    forged = [good[:-1], good[:3] + "x" + good[4:], "x", "", ".", "a.b.c", "x" * 6000,
              good.split(".")[0], good.split(".")[0] + ".0", "Basic cm9vdDpyb290"]
    forged = [token for token in forged if token != good]
    for token in forged:
        assert failure(get, request, metadata=[("token", token)]) == BAD_TOKEN, token
        assert failure(get, request, metadata=[("authorization", token)]) == BAD_TOKEN, token
        with WatchStream(realm.server, metadata=[("token", token)]) as watch:
            reply = watch.create(key)
            assert (reply.canceled, reply.watch_id) == (True, -1)
            assert "invalid auth token" in reply.cancel_reason
    # etcd looks at the key of such a request first, Martlet at who asks.
    assert failure(get, realm.pb.RangeRequest(key=b""))[0] == INVALID


def test_a_token_from_the_future(realm, key):
    only_martlet(realm.server, "etcd waits for the index in the token, as long as the client")
    token = realm.root.token.split(".")[0] + ".9999999"
    get, request = realm.server.kv.Range, realm.pb.RangeRequest(key=key)
    assert failure(get, request, metadata=[("token", token)]) == BAD_TOKEN


def test_tokens_are_random(realm):
    tokens = [Management(realm.server).login("root", "root's password") for _ in range(20)]
    assert len(set(tokens)) == 20 and all(len(token) >= 16 for token in tokens)
    heads = [token[:8] for token in tokens]
    assert len(set(heads)) == 20


def test_a_token_when_auth_is_off(server, key):
    not_before("3.5", server, "etcd 3.4 refuses a token that it does not know (3.5 does not look at it)")
    assert server.with_token("any.1").put(key).header.revision


# simple tokens: random, TTL 300 s renewed by use.


def test_token_ttl(stubs, server, key):
    flags = [*SERVER_FLAGS, "--auth-token-ttl=3"]
    with Server(server.kind, flags) as short:
        realm = Realm(short)
        used, idle = realm.root, realm.root
        begin = time.monotonic()

        def idle_is_gone():
            used.get(key)
            return time.monotonic() - begin > 6

        # Used again and again it lives for longer than its TTL ...
        wait_until(idle_is_gone, "twice the TTL")
        # ... and the one that was not used is gone.
        assert failure(idle.get, key) == BAD_TOKEN
        used.get(key)


# jwt: --auth-token jwt,pub-key=..,priv-key=..,sign-method=..,ttl=..


def make_keys(folder: pathlib.Path, method: str) -> str:
    """Makes a key pair with openssl; returns the option of --auth-token that names it."""
    private, public = folder / "key.pem", folder / "key.pub"
    if method.startswith("HS"):
        private.write_bytes(b"a secret of the tests, long enough for sha-512" * 2)
        return f"jwt,priv-key={private},sign-method={method}"
    if method.startswith("ES"):
        curve = {"256": "prime256v1", "384": "secp384r1", "512": "secp521r1"}[method[2:]]
        make = ["openssl", "ecparam", "-name", curve, "-genkey", "-noout", "-out", private]
    elif method == "EdDSA":
        make = ["openssl", "genpkey", "-algorithm", "ed25519", "-out", private]
    else:
        make = ["openssl", "genrsa", "-out", private, "2048"]
    subprocess.run(make, check=True, capture_output=True)
    subprocess.run(["openssl", "pkey", "-in", private, "-pubout", "-out", public],
                   check=True, capture_output=True)
    return f"jwt,pub-key={public},priv-key={private},sign-method={method}"


def unpadded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def claims_of(token: str):
    header, payload, _ = token.split(".")
    decode = lambda part: json.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))
    return decode(header), decode(payload)


METHODS = ["RS256", "RS512", "PS256", "PS384", "ES256", "ES384", "ES512", "HS256", "HS512", "EdDSA"]


@pytest.mark.parametrize("method", METHODS)
def test_jwt(stubs, server, tmp_path, method, key):
    if method == "EdDSA":
        only_martlet(server, "etcd 3.4 and 3.5 have no EdDSA")
    option = make_keys(tmp_path, method)
    with Server(server.kind, [*SERVER_FLAGS, f"--auth-token={option},ttl=5m"]) as jwt:
        realm = Realm(jwt)
        user = realm.user((BOTH, key))
        user.put(key, b"x")
        assert failure(user.put, key + b"other") == DENIED
        header, claims = claims_of(user.token)
        assert header["alg"] == method and claims["username"] == user.name
        assert 0 < claims["exp"] - time.time() < 310 and claims["revision"] > 0
        # Changed claims, another key, no signature.
        head, payload, signature = user.token.split(".")
        forged = unpadded(json.dumps({**claims, "username": "root"}).encode())
        none = unpadded(json.dumps({"alg": "none", "typ": "JWT"}).encode())
        secret = (tmp_path / "key.pem").read_bytes()
        confused = unpadded(json.dumps({"alg": "HS256", "typ": "JWT"}).encode()) + "." + forged
        if method != "HS256":
            public = tmp_path / "key.pub"
            mac = public.read_bytes() if public.exists() else secret
            confused += "." + unpadded(hmac.new(mac, confused.encode(), hashlib.sha256).digest())
        for token in (f"{head}.{forged}.{signature}", f"{none}.{forged}.", f"{none}.{payload}.",
                      f"{head}.{payload}.", f"{head}.{payload}", confused, "simple.12"):
            assert failure(jwt.with_token(token).get, key) == BAD_TOKEN, token
        # It is not kept by the server: it survives a restart.
        jwt.restart(kill=True)
        jwt.with_token(user.token).put(key, b"y")


def test_jwt_expires(stubs, server, tmp_path, key):
    option = make_keys(tmp_path, "ES256")
    with Server(server.kind, [*SERVER_FLAGS, f"--auth-token={option},ttl=2s"]) as jwt:
        root = Realm(jwt).root

        def refused():
            try:
                root.get(key)
            except grpc.RpcError as error:
                assert (error.code(), error.details()) == BAD_TOKEN
                return True
            return False

        wait_until(refused, "the token expires")


# Every change to auth raises authRevision; a request whose token is older: `revision of auth
# store is old`.


def test_auth_revision_is_old(stubs, server, tmp_path, key):
    option = make_keys(tmp_path, "RS256")
    with Server(server.kind, [*SERVER_FLAGS, f"--auth-token={option},ttl=5m"]) as jwt:
        realm = Realm(jwt)
        user = realm.user((BOTH, key))
        user.put(key)
        realm.manage.add_role("another")
        for call in (user.put, user.get, user.delete):
            assert failure(call, key) == OLD
        assert failure(user.get, key, serializable=True) == OLD
        assert failure(user.txn, user.op_put(key)) == OLD
        again = realm.as_user(user.name, "pw")
        again.put(key)
        assert claims_of(again.token)[1]["revision"] > claims_of(user.token)[1]["revision"]


def test_auth_revision(stubs, server):
    not_before("3.5", server, "AuthStatus is since 3.5")
    with Server(server.kind, SERVER_FLAGS) as fresh:
        auth = Management(fresh)
        assert not auth.status().enabled
        seen = [auth.status().authRevision]

        def raised():
            seen.append(auth.status().authRevision)
            return seen[-1] == seen[-2] + 1

        auth.add_user("root", "pw")
        assert raised()
        assert failure(auth.add_user, "root", "pw") == USER_EXISTS
        assert auth.status().authRevision == seen[-1]
        for change in (lambda: auth.add_role("root"), lambda: auth.grant_role("root", "root"),
                       lambda: auth.add_role("r"), lambda: auth.grant("r", READ, b"k"),
                       lambda: auth.revoke("r", b"k"), lambda: auth.add_user("u", "x"),
                       lambda: auth.grant_role("u", "r"), lambda: auth.change_password("u", "y"),
                       lambda: auth.revoke_role("u", "r"), lambda: auth.delete_user("u"),
                       lambda: auth.delete_role("r")):
            change()
            assert raised()
        auth.enable()
        # etcd 3.5 tells it nobody but root.
        status = Management(fresh.with_token(auth.login("root", "pw"))).status()
        assert status.enabled and status.authRevision >= seen[-1]


# Simple tokens and changes while they are out.


def test_changed_roles_count_at_once(realm, key):
    user, manage = realm.user((READ, key)), realm.manage
    user.get(key)
    assert failure(user.put, key) == DENIED
    manage.grant(user.role, BOTH, key)
    user.put(key)
    manage.revoke(user.role, key)
    assert failure(user.get, key) == DENIED
    manage.grant(user.role, READ, key)
    user.get(key)
    manage.revoke_role(user.name, user.role)
    assert failure(user.get, key) == DENIED
    manage.grant_role(user.name, user.role)
    user.get(key)


def test_a_deleted_role(realm, key):
    user, manage = realm.user((READ, key)), realm.manage
    manage.delete_role(user.role)
    assert failure(user.get, key) in (DENIED, BAD_TOKEN)
    assert manage.get_user(user.name) == []
    # A new role of its name is not the old one.
    manage.add_role(user.role)
    manage.grant(user.role, READ, key)
    assert failure(realm.as_user(user.name, "pw").get, key) == DENIED


def test_a_changed_password_ends_tokens(realm, key):
    user = realm.user((READ, key))
    beside = realm.user((READ, key))
    realm.manage.change_password(user.name, "new")
    assert failure(user.get, key) == BAD_TOKEN
    assert failure(realm.as_user, user.name, "pw") == FAILED
    realm.as_user(user.name, "new").get(key)
    beside.get(key)


def test_a_deleted_user(realm, key):
    user, manage = realm.user((READ, key)), realm.manage
    manage.delete_user(user.name)
    assert failure(user.get, key) == BAD_TOKEN
    assert failure(realm.as_user, user.name, "pw") == FAILED
    manage.add_user(user.name, "pw")
    assert failure(user.get, key) == BAD_TOKEN
    assert failure(realm.as_user(user.name, "pw").get, key) == DENIED


def test_root_stays_root(realm):
    manage = realm.manage
    assert failure(manage.delete_user, "root") == MANAGEMENT
    assert failure(manage.delete_role, "root") == MANAGEMENT
    assert failure(manage.revoke_role, "root", "root") == MANAGEMENT


def test_role_root_makes_root(realm, key):
    user = realm.user()
    assert failure(user.put, key) == DENIED
    realm.manage.grant_role(user.name, "root")
    user.put(key)
    Management(user).add_role("made by a second root")
    realm.manage.revoke_role(user.name, "root")
    assert failure(user.put, key) == DENIED


# A permission is READ, WRITE or READWRITE on a key or range; a request is allowed when the union
# of the user's ranges covers its whole range.


def test_matrix(realm, key):
    """Every kind of permission against every kind of operation."""
    pb = realm.pb
    other = key + b"other"
    realm.root.put(key, b"x")

    def nothing(operation):
        return lambda c: c.kv.Txn(pb.TxnRequest(failure=[operation(c)]))

    compare = pb.Compare(key=key, target=0, version=1)
    reads = {
        "get": lambda c: c.get(key), "serializable": lambda c: c.get(key, serializable=True),
        "count": lambda c: c.get(key, count_only=True), "old": lambda c: c.get(key, revision=2),
        "range of one": lambda c: c.get(key, key + b"\0"),
        "txn get": lambda c: c.txn(c.op_get(key)),
        "branch not taken": nothing(lambda c: c.op_get(key)),
        "compare": lambda c: c.kv.Txn(pb.TxnRequest(compare=[compare]))}
    writes = {
        "put": lambda c: c.put(key, b"x"), "delete": lambda c: c.delete(key + b"", b""),
        "txn put": lambda c: c.txn(c.op_put(key, b"x")),
        "txn delete": lambda c: c.txn(c.op_delete(key)),
        "put not taken": nothing(lambda c: c.op_put(key))}
    both = {
        "put prev_kv": lambda c: c.put(key, prev_kv=True),
        "delete prev_kv": lambda c: c.delete(key, prev_kv=True),
        "get and put": lambda c: c.txn(c.op_put(key), c.op_get(key)),
        "compare and put": lambda c: c.kv.Txn(
            pb.TxnRequest(compare=[compare], success=[c.op_put(key)]))}
    denied_to_all = {
        "other": lambda c: c.put(other), "read other": lambda c: c.get(other),
        "too wide": lambda c: c.get(key, key + b"\1"), "from key": lambda c: c.get(key, b"\0"),
        "all": lambda c: c.get(b"\0", b"\0"), "one of two": lambda c: c.txn(
            c.op_get(key), c.op_put(key), c.op_put(other))}
    users = {kind: realm.user((kind, key)) for kind in (READ, WRITE, BOTH)}
    users[None] = realm.user()
    for calls, allowed in ((reads, {READ, BOTH}), (writes, {WRITE, BOTH}), (both, {BOTH}),
                           (denied_to_all, set())):
        for name, call in calls.items():
            for kind, client in users.items():
                if kind in allowed:
                    call(client)
                else:
                    assert failure(call, client) == DENIED, (name, kind)
            call(realm.root)


def test_txns_with_prev_kv_and_nested_ones(realm, key):
    """What etcd 3.4 forgets to look at; fixed in later releases (#15355 and others)."""
    only_martlet(realm.server, "etcd 3.4 and 3.5.16 do not look into nested txns")
    pb = realm.pb
    writer, reader = realm.user((WRITE, key)), realm.user((READ, key))
    nest = lambda *operations, **options: pb.RequestOp(
        request_txn=pb.TxnRequest(success=operations, **options))
    compare = pb.Compare(key=key, target=0, version=1)
    writer.txn(nest(nest(writer.op_put(key))))
    reader.txn(nest(nest(reader.op_get(key), compare=[compare])))
    for client, operation in (
            (writer, writer.op_put(key, prev_kv=True)), (writer, nest(writer.op_get(key))),
            (writer, writer.op_delete(key, prev_kv=True)),
            (writer, nest(writer.op_delete(key, prev_kv=True))),
            (writer, nest(compare=[compare])), (writer, nest(nest(writer.op_put(key + b"x")))),
            (reader, nest(reader.op_put(key))), (reader, nest(nest(reader.op_delete(key)))),
            (reader, pb.RequestOp(request_txn=pb.TxnRequest(failure=[reader.op_put(key)])))):
        assert failure(client.txn, operation) == DENIED, operation
        assert failure(client.kv.Txn, pb.TxnRequest(failure=[operation])) == DENIED, operation


def interval(key, end):
    """A half-open interval of (rank, key), so that one without an end has one."""
    high = (0, key + b"\0") if end == b"" else (1, b"") if end == b"\0" else (0, end)
    return (0, key), high


def covered(permissions, wanted, key, end):
    """Whether the union of the permissions of a kind covers a range."""
    low, high = interval(key, end)
    for first, last in sorted(interval(k, e) for kind, k, e in permissions
                              if kind in (wanted, BOTH)):
        if first <= low < last:
            low = last
    return low >= high


def random_range(chance, key):
    names = [key + bytes([c]) for c in b"abcdef"]
    first, last = sorted(chance.sample(names, 2))
    return chance.choice([(first, b""), (first, last), (first, last), (first, last),
                          (first, first + b"\0"), (first, b"\0")])


@pytest.mark.parametrize("seed", range(6))
def test_unions_of_ranges(realm, key, seed):
    chance = random.Random(seed)
    permissions = {}
    for _ in range(chance.randint(2, 6)):
        permissions[random_range(chance, key)] = chance.choice([READ, WRITE, BOTH])
    held = [(kind, first, last) for (first, last), kind in permissions.items()]
    client = realm.user(*held, roles=3)
    allowed = 0
    with WatchStream(client) as watch:
        for _ in range(60):
            first, last = random_range(chance, key)
            may_read, may_write = (covered(held, k, first, last) for k in (READ, WRITE))
            context = (seed, held, first, last)
            for call, may in ((client.get, may_read), (client.delete, may_write)):
                if may:
                    call(first, last)
                else:
                    assert failure(call, first, last) == DENIED, (context, call.__name__)
                allowed += may
            if may_read and may_write:
                client.delete(first, last, prev_kv=True)
            else:
                assert failure(client.delete, first, last, prev_kv=True) == DENIED, context
            # A watch is a read. (etcd takes one from a key on for one of that key alone.)
            if realm.kind == "etcd" and last == b"\0":
                continue
            reply = watch.create(first, last)
            assert reply.canceled == (not may_read), context
            if reply.canceled:
                assert reply.watch_id == -1 and "permission denied" in reply.cancel_reason
    assert 0 < allowed < 120


def test_watch_on_a_single_key(realm, key):
    """It is allowed by a permission for that key, and shows that key only."""
    user, root = realm.user((READ, key)), realm.root
    with WatchStream(user) as watch:
        assert not watch.create(key).canceled
        for end in (key + b"\1", b"\0"):
            if realm.kind == "etcd" and end == b"\0":
                continue  # It allows this one, for what it takes to be one key.
            reply = watch.create(key, end)
            assert (reply.created, reply.canceled, reply.watch_id) == (True, True, -1)
            assert "permission denied" in reply.cancel_reason
        for start in (1, root.revision() + 5):
            assert watch.create(key + b"more", start_revision=start).canceled
        root.put(key + b"more", b"not for them")
        revision = root.put(key, b"x").header.revision
        reply = watch.next()
        assert [e.kv.mod_revision for e in reply.events] == [revision] and reply.watch_id == 0


def test_watch_with_prev_kv_is_a_read(realm, key):
    user = realm.user((WRITE, key))
    with WatchStream(user) as watch:
        assert watch.create(key, prev_kv=True).canceled
        assert watch.create(key).canceled


# A put with a lease needs WRITE on every key already on the lease; revoke likewise; TimeToLive
# with keys needs READ on them.


def test_leases(realm, key):
    mine, theirs = key + b"mine", key + b"theirs"
    user, root = realm.user((BOTH, mine)), realm.root
    lease = user.grant(1000).ID
    user.put(mine, b"x", lease=lease)
    user.put(mine, b"y", lease=lease)
    root.put(theirs, b"x", lease=lease)
    assert failure(user.put, mine, b"z", lease=lease) == DENIED
    if realm.kind == "martlet":
        # etcd does not look at the leases of puts in a txn.
        assert failure(user.txn, user.op_put(mine, b"z", lease=lease)) == DENIED
    assert failure(user.revoke, lease) == DENIED
    user.put(mine, b"z")
    assert failure(user.put, mine, lease=lease) == DENIED
    root.delete(theirs)
    user.put(mine, lease=lease)
    user.revoke(lease)
    assert root.get(mine).count == 0


def test_time_to_live_with_keys(realm, key):
    not_before("3.5", realm.server, "since 3.4.26 and 3.5.9")
    mine, theirs = key + b"mine", key + b"theirs"
    user, root = realm.user((READ, mine)), realm.root
    lease = root.grant(1000).ID
    root.put(mine, lease=lease)
    assert list(user.time_to_live(lease, keys=True).keys) == [mine]
    root.put(theirs, lease=lease)
    assert failure(user.time_to_live, lease, keys=True) == DENIED
    assert user.time_to_live(lease).grantedTTL == 1000
    assert len(root.time_to_live(lease, keys=True).keys) == 2


def test_leases_expire_with_auth_on(realm, key):
    """Nobody's token is asked for when the server itself deletes."""
    root = realm.root
    # During a stall, the lease can expire before the put.
    eventually("a put", lambda: root.put(key, lease=root.grant(2).ID))
    with WatchStream(root) as watch:
        watch.create(key, filters=[0])
        if root.get(key).count:
            assert watch.next().events[0].kv.key == key
    assert root.get(key).count == 0


def test_keep_alive_with_auth_on(realm):
    user = realm.user()
    lease = user.grant(1000).ID
    requests = queue.Queue()
    requests.put(realm.pb.LeaseKeepAliveRequest(ID=lease))
    call = user.lease.LeaseKeepAlive(iter(requests.get, None))
    assert next(call).TTL == 1000
    requests.put(None)


# AuthStatus needs no token; Status, MemberList and Alarm GET need any user; other Maintenance and
# Cluster calls need root.


def management_calls(pb):
    return {
        "enable": lambda c: Management(c).enable(), "disable": lambda c: Management(c).disable(),
        "add user": lambda c: Management(c).add_user("x", "x"),
        "delete user": lambda c: Management(c).delete_user("root"),
        "users": lambda c: Management(c).users(), "roles": lambda c: Management(c).roles(),
        "get root": lambda c: Management(c).get_user("root"),
        "get role root": lambda c: Management(c).get_role("root"),
        "password": lambda c: Management(c).change_password("root", "x"),
        "grant role": lambda c: Management(c).grant_role("root", "root"),
        "revoke role": lambda c: Management(c).revoke_role("root", "root"),
        "add role": lambda c: Management(c).add_role("x"),
        "delete role": lambda c: Management(c).delete_role("root"),
        "grant": lambda c: Management(c).grant("root", READ, b"x"),
        "revoke": lambda c: Management(c).revoke("root", b"x"),
        "member remove": lambda c: c.cluster.MemberRemove(pb.MemberRemoveRequest(ID=404)),
        "member update": lambda c: c.cluster.MemberUpdate(pb.MemberUpdateRequest(
            ID=404, peerURLs=["http://127.0.0.1:1"])),
        "member promote": lambda c: c.cluster.MemberPromote(pb.MemberPromoteRequest(ID=404)),
    }


def test_calls_of_root_only(realm):
    user = realm.user((BOTH, b"\0", b"\0"))
    for name, call in management_calls(realm.pb).items():
        assert failure(call, user) == DENIED, name
        assert failure(call, realm.server) == NO_USER_NAME, name
        assert failure(call, realm.server.with_token("x.1")) == BAD_TOKEN, name
    # Of themselves and their own roles everyone may know.
    assert Management(user).get_user(user.name) == [user.role]
    assert Management(user).get_role(user.role)
    assert failure(Management(user).change_password, user.name, "x") == DENIED


def test_maintenance_of_root_only(realm):
    pb = realm.pb
    user = realm.user((BOTH, b"\0", b"\0"))
    calls = {
        "hash": lambda c: c.maintenance.Hash(pb.HashRequest()),
        "hashkv": lambda c: c.maintenance.HashKV(pb.HashKVRequest()),
        "defragment": lambda c: c.maintenance.Defragment(pb.DefragmentRequest()),
        "snapshot": lambda c: list(c.maintenance.Snapshot(pb.SnapshotRequest()))}
    later = {
        "move leader": lambda c: c.maintenance.MoveLeader(pb.MoveLeaderRequest(targetID=404)),
        "downgrade": lambda c: c.maintenance.Downgrade(pb.DowngradeRequest()),
        "alarm": lambda c: c.maintenance.Alarm(pb.AlarmRequest(action=2, alarm=1))}
    if realm.kind == "martlet":
        for name, call in {**calls, **later}.items():
            assert failure(call, user) == DENIED, name
            assert failure(call, realm.server) == NO_USER_NAME, name
            assert failure(call, realm.server.with_token("x.1")) == BAD_TOKEN, name
    else:
        # etcd: the same refusals with the code Unknown, and the later ones are open to all.
        for name, call in calls.items():
            assert failure(call, user) == (Code.UNKNOWN, "auth: permission denied"), name
            assert failure(call, realm.server) == (Code.UNKNOWN, "auth: user name is empty"), name
    for call in calls.values():
        call(realm.root)


def test_calls_of_any_user(realm):
    pb = realm.pb
    user = realm.user()
    calls = {
        "status": lambda c: c.maintenance.Status(pb.StatusRequest()),
        "alarms": lambda c: c.maintenance.Alarm(pb.AlarmRequest()),
        "member list": lambda c: c.cluster.MemberList(pb.MemberListRequest())}
    for name, call in calls.items():
        call(user)
        call(realm.root)
        if realm.kind == "martlet":
            # etcd answers them without a user too.
            assert failure(call, realm.server) == NO_USER_NAME, name
            assert failure(call, realm.server.with_token("x.1")) == BAD_TOKEN, name


def test_auth_status_needs_no_token(realm):
    only_martlet(realm.server, "since 3.5")
    status = realm.manage.status()
    assert status.enabled and status.authRevision > 0
    assert Management(realm.server).status().enabled
    assert Management(realm.user()).status().enabled


def test_health_needs_no_token(realm):
    wait_until(realm.server.is_healthy, "the health check passes")


# Passwords are bcrypt, never logged, never in the raft log in clear text.


def files_with(server, needle):
    root = pathlib.Path(server.directory)
    return [str(path.relative_to(root)) for path in root.rglob("*")
            if path.is_file() and needle in path.read_bytes()]


def test_passwords_are_nowhere(stubs, server):
    not_before("3.5", server, "etcd 3.4 has them in its raft log (mended in 3.5)")
    with Server(server.kind, ["--bcrypt-cost=5", "--log-level=debug"]) as fresh:
        auth = Management(fresh)
        auth.add_user("root", "correct-horse-battery")
        auth.change_password("root", "staple-correct-horse")
        auth.grant_role("root", "root")
        auth.enable()
        auth.login("root", "staple-correct-horse")
        assert failure(auth.login, "root", "wrong-horse-battery") == FAILED
        fresh.stop()
        for password in (b"correct-horse", b"wrong-horse"):
            assert files_with(fresh, password) == []
        # The search would find them: it finds the hash, at the cost that the flag says.
        assert files_with(fresh, b"$2a$05$") or files_with(fresh, b"$2b$05$")


def test_bcrypt_cost(stubs, server):
    with Server(server.kind, ["--bcrypt-cost=6"]) as fresh:
        Management(fresh).add_user("root", "pw")
        fresh.stop()
        assert files_with(fresh, b"$2a$06$") or files_with(fresh, b"$2b$06$")


def test_a_start_hashes_no_password(stubs, server):
    """One hash at the highest cost takes days."""
    with Server(server.kind, ["--bcrypt-cost=31"]) as fresh:
        assert fresh.is_healthy()


def test_logins_do_not_hold_up_others(stubs, server, key):
    """A crowd that logs in at the default cost, and a client that reads meanwhile."""
    with Server(server.kind) as slow:
        realm = Realm(slow)
        root = realm.root
        pb, worst, count = slow.pb, 0.0, 0
        login = slow.auth.stub.Authenticate.future
        logins = [login(pb.AuthenticateRequest(name="root", password="root's password"),
                        timeout=120) for _ in range(40)]
        while not all(one.done() for one in logins):
            asked = time.monotonic()
            root.get(key)
            worst, count = max(worst, time.monotonic() - asked), count + 1
            time.sleep(0.01)
        assert all(one.result().token for one in logins)
        assert worst < 5 and count > 2, (worst, count)


# Users, roles and the switch survive restarts; simple tokens need not.


@pytest.mark.parametrize("kill", [False, True], ids=["stop", "kill"])
def test_auth_survives_restarts(stubs, server, key, kill):
    with Server(server.kind, SERVER_FLAGS) as member:
        realm = Realm(member)
        user = realm.user((READ, key), (WRITE, key + b"w"))
        before = realm.manage.get_role(user.role), realm.manage.users()
        old = user.token
        member.restart(kill=kill)
        assert failure(member.get, key) == NO_USER_NAME
        # etcd 3.4 knows the token again when its log still has the login: both will do.
        try:
            member.with_token(old).get(key)
        except grpc.RpcError as error:
            assert (error.code(), error.details()) == BAD_TOKEN
        assert (realm.manage.get_role(user.role), realm.manage.users()) == before
        again = realm.as_user(user.name, "pw")
        again.get(key)
        assert failure(again.put, key) == DENIED
        realm.manage.disable()
        member.restart(kill=kill)
        member.put(key)


def test_gets_go_on_while_roles_change(realm, key):
    """Nobody who may read is refused because someone else's role changes."""
    user, manage = realm.user((READ, key)), realm.manage
    stop, failures = threading.Event(), []

    def read():
        while not stop.is_set():
            try:
                user.get(key)
            except grpc.RpcError as error:
                # A change between check and answer may be told so; nothing else.
                if (error.code(), error.details()) != OLD:
                    failures.append((error.code(), error.details()))

    readers = [threading.Thread(target=read) for _ in range(3)]
    for reader in readers:
        reader.start()
    for number in range(60):
        manage.add_role(f"churn {number}")
        manage.grant(f"churn {number}", WRITE, key, prefix_end(key))
    stop.set()
    for reader in readers:
        reader.join()
    assert failures == []


def test_an_empty_password_ends_logins(realm):
    not_before("3.5", realm.server, "3.4 takes the empty password for one")
    name = realm.user().name
    realm.manage.change_password(name, "")
    for password in ("", "pw"):
        assert failure(Management(realm.server).login, name, password) == FAILED
    realm.manage.change_password(name, "new")
    assert Management(realm.server).login(name, "new")


def test_passwords_in_any_encoding(realm):
    """Clients send the bytes that were typed, also those of Latin-1; the message's type is a string."""
    def call(method, name, password, metadata=None):
        fields = b"".join(bytes([tag, len(value)]) + value for tag, value in ((10, name), (18, password)))
        return realm.server.channel.unary_unary(f"/etcdserverpb.Auth/{method}")(
            fields, metadata=metadata, timeout=60)
    name = b"latin%d" % realm.count
    call("UserAdd", name, b"caf\xe9", [("token", realm.root.token)])
    assert call("Authenticate", name, b"caf\xe9")
    assert failure(call, "Authenticate", name, "caf\u00e9".encode()) == FAILED
