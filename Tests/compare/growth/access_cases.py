"""Users, roles, limits, locks and elections."""

import queue

from growth import rpc_cases, shapes
from growth.case import Case, Data, Step, never
from growth.rpc import prefix
from growth.shapes import (
    ACCOUNTS,
    LEASE,
    LIMITED,
    MANY_ACCOUNTS,
    PASSWORD,
    PERMISSIONS,
    RESTRICTED,
    USER,
    key,
)
from growth.trial import Trial


def as_user(step: Step) -> Step:
    def run(trial: Trial) -> None:
        trial.rpc.log_in(USER, PASSWORD)
        step(trial)
    return run


def fill_lease(trial: Trial) -> None:
    shapes.add_user(trial)
    trial.rpc.log_in(USER, PASSWORD)
    shapes.grant(trial, 1)
    rpc_cases.puts(trial, lease=LEASE)


def fill_lease_in_turns(trial: Trial) -> None:
    """No single permission covers the lease's keys."""
    shapes.add_user(trial, map(prefix, ("k/a/", "k/c/")))
    trial.rpc.log_in(USER, PASSWORD)
    shapes.grant(trial, 1)
    with trial.measured():
        trial.rpc.many("KV/Put", ({"key": key(number, ("a/", "c/")[number % 2]), "lease": LEASE} for number in range(trial.size)))
    assert trial.rpc.count("k/a/") + trial.rpc.count("k/c/") == trial.size


def fill_restricted_lease(trial: Trial) -> None:
    shapes.fill_one_lease(trial)
    shapes.add_user(trial)


def add_accounts(trial: Trial) -> None:
    with trial.measured():
        shapes.fill_accounts(trial)
    assert len(trial.rpc.call("Auth/UserList").users) == trial.size


def add_accounts_beside_watches(trial: Trial) -> None:
    """Each change of an account can end watches."""
    shapes.add_user(trial)
    watcher = trial.connect(trial.endpoint)
    watcher.log_in(USER, PASSWORD)
    trial.rpc.log_in("root", PASSWORD)
    with watcher.watches([{"key": key(number)} for number in range(trial.size)]) as events:
        with trial.measured():
            shapes.fill_accounts(trial)
        trial.rpc.call("KV/Put", key=key(0))
        assert next(events).kv.key == key(0)


def remove_accounts(trial: Trial) -> None:
    with trial.measured():
        trial.rpc.many("Auth/RoleDelete", ({"role": f"role{number:07}"} for number in range(trial.size)))
        trial.rpc.many("Auth/UserDelete", ({"name": f"user{number:07}"} for number in range(trial.size)))
    assert not trial.rpc.call("Auth/UserList").users and not trial.rpc.call("Auth/RoleList").roles


def change_permissions(trial: Trial) -> None:
    keys = [key(number) for number in range(trial.size)]
    trial.rpc.call("Auth/RoleAdd", name=USER)
    with trial.measured():
        trial.rpc.many("Auth/RoleGrantPermission", ({"name": USER, "perm": {"key": each}} for each in keys))
        assert len(trial.rpc.call("Auth/RoleGet", role=USER).perm) == trial.size
        trial.rpc.many("Auth/RoleRevokePermission", ({"role": USER, "key": each} for each in keys))
    assert not trial.rpc.call("Auth/RoleGet", role=USER).perm


def change_roles(trial: Trial) -> None:
    user, roles = "user0000000", [f"role{number:07}" for number in range(trial.size)]
    with trial.measured():
        trial.rpc.many("Auth/UserGrantRole", ({"user": user, "role": role} for role in roles))
        assert len(trial.rpc.call("Auth/UserGet", name=user).roles) == trial.size
        trial.rpc.many("Auth/UserRevokeRole", ({"name": user, "role": role} for role in roles))
    assert not trial.rpc.call("Auth/UserGet", name=user).roles


def log_in(trial: Trial) -> None:
    shapes.add_user(trial)
    with trial.measured():
        responses = trial.rpc.many("Auth/Authenticate", [{"name": USER, "password": PASSWORD}] * trial.size, in_flight=4)
    assert all(response.token for response in responses)


def set_limits(trial: Trial) -> None:
    with trial.measured():
        shapes.set_limits(trial)
    assert len(trial.rpc.call("Limits/ListLimits").limits) == trial.size


def write_limited(trial: Trial) -> None:
    with trial.measured():
        shapes.fill_directories(trial)
    assert all(use.keys == shapes.DIRECTORY_KEYS for use in trial.rpc.call("Limits/ListLimits").limits)


def contend(trial: Trial, acquire: str, release: str, field: str) -> None:
    """All contenders wait, and then each releases as soon as it has won."""
    shapes.grant(trial, trial.size)
    winners: queue.SimpleQueue = queue.SimpleQueue()
    with trial.measured():
        calls = [trial.rpc.start(acquire, name=b"k", lease=LEASE + number) for number in range(trial.size)]
        for each in calls:
            each.add_done_callback(winners.put)
        trial.wait_until(lambda: trial.rpc.count() == trial.size)
        for _ in calls:
            winner = winners.get().result()
            assert winners.empty(), "two contenders have won"
            trial.rpc.call(release, **{field: getattr(winner, field)})
    assert trial.rpc.count() == 0


def lock(trial: Trial) -> None:
    contend(trial, "Lock/Lock", "Lock/Unlock", "key")


def elect(trial: Trial) -> None:
    contend(trial, "Election/Campaign", "Election/Resign", "leader")


def observe(trial: Trial) -> None:
    shapes.grant(trial, 1)
    leader = trial.rpc.call("Election/Campaign", name=b"k", lease=LEASE, value=b"first").leader
    with trial.measured():
        observers = [trial.rpc.call("Election/Observe", name=b"k") for _ in range(trial.size)]
        assert all(next(observer).kv.value == b"first" for observer in observers)
        trial.rpc.call("Election/Proclaim", leader=leader, value=b"second")
        assert all(next(observer).kv.value == b"second" for observer in observers)
        assert trial.rpc.call("Election/Leader", name=b"k").kv.value == b"second"
        for observer in observers:
            observer.cancel()


NEW_ACCOUNTS = Data("users with a role each", ACCOUNTS.size)
LEASE_PUTS = Data("puts on one lease, without the root role", 1000)
CONTENDERS = Data("contenders", 50)
# At the larger sizes of users and contenders, etcd takes minutes.
CASES = [
    Case("user-lease-puts", LEASE_PUTS, fill_lease),
    Case("user-lease-puts-two-prefixes", LEASE_PUTS, fill_lease_in_turns, never),
    Case("user-lease-renewals", Data("keys on one lease, and renewals, without the root role", 1000, fill_restricted_lease),
         as_user(lambda trial: rpc_cases.renew(trial, step=0))),
    Case("user-range", RESTRICTED, as_user(rpc_cases.ranged())),
    Case("user-watch-history", RESTRICTED, as_user(rpc_cases.watch_history())),
    Case("user-gets", PERMISSIONS, as_user(rpc_cases.gets)),
    Case("user-logins", Data("logins", 50), log_in),
    Case("accounts-add", NEW_ACCOUNTS, add_accounts),
    Case("accounts-add-many", NEW_ACCOUNTS.sized(MANY_ACCOUNTS.size), add_accounts, never),
    Case("accounts-add-watched", Data("users with a role each, beside as many watches", 200), add_accounts_beside_watches, never),
    Case("accounts-remove", ACCOUNTS, remove_accounts),
    Case("accounts-remove-many", MANY_ACCOUNTS, remove_accounts, never),
    Case("accounts-roles", ACCOUNTS, change_roles),
    Case("accounts-roles-many", MANY_ACCOUNTS, change_roles, never),
    Case("accounts-permissions", Data("permissions of a role", 200), change_permissions),
    Case("limits-set", Data("directories of 100 keys, which get a limit each", 100, shapes.fill_directories), set_limits, never),
    Case("limits-writes", LIMITED, write_limited, never),
    Case("lock", CONTENDERS, lock),
    Case("lock-many", CONTENDERS.sized(400), lock, never),
    Case("election", CONTENDERS, elect),
    Case("election-many", CONTENDERS.sized(400), elect, never),
    Case("election-observers", Data("observers", 100), observe),
]
