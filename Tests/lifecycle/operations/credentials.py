"""The operations of credentials.md and authentication.md."""

from random import Random

from lifecycle import checks
from lifecycle.beliefs import Belief, patiently, require
from lifecycle.clients import ConfigFile
from lifecycle.fleet import Fleet
from lifecycle.hosts import ADMIN_FILE
from lifecycle.model import ALL_MEMBERS_UP, Operation
from lifecycle.world import Certificate, World


def _certify(world: Fleet, user: str) -> None:
    path = world.site.vault / f"{user}.yaml"
    world.ctl(f"user certificate {user} --output-config {path} --force")
    world.valid.append(Certificate(user, ConfigFile.read(path).identity, world.ledger.write(),
                                   is_renewable=not world.shape.is_old))


def _add_user(world: Fleet, is_administrator: bool) -> str:
    """Any other user has a role with the same name."""
    user = world.new_name("admin" if is_administrator else "app")
    world.ctl(f"user add {user} --no-password", done="already exists")
    if not is_administrator:
        world.ctl(f"role add {user}", done="already exists")
        world.ctl(f"role grant-permission {user} read load/ --prefix")
    world.ctl(f"user grant-role {user} {'root' if is_administrator else user}")
    _certify(world, user)
    checks.certificates(world, world.endpoint(world.console))
    return user


@Operation("user add, user grant-role, user certificate, role add, role grant-permission",
           when=lambda s: s.is_managed)
def issue(world: Fleet, rng: Random) -> None:
    _add_user(world, rng.random() < 0.5)


@Operation("certificate renew", when=lambda s: s.is_managed, before_upgrade=False)
def renew(world: Fleet, rng: Random) -> None:
    """The predecessor stays valid."""
    if not any(each.is_renewable for each in world.valid):
        _add_user(world, is_administrator=False)
    certificate = rng.choice([each for each in world.valid if each.is_renewable])
    path = world.site.vault / f"{certificate.user}.yaml"
    previous, url = ConfigFile.read(path).identity, world.url(rng.choice(world.running))
    world.ctl(f"--config {path} --endpoints {url} certificate renew --force")
    successor = ConfigFile.read(path).identity
    require(successor != previous, Belief.GUIDE, "the renewal has not replaced the certificate")
    world.valid.append(certificate._replace(identity=successor))


@Operation("certificate revoke", when=lambda s: s.is_managed)
def revoke(world: Fleet, rng: Random) -> None:
    """A user's valid certificates are one original and its successors."""
    if not world.valid:
        _add_user(world, is_administrator=True)
    user = rng.choice(world.valid).user
    selector = rng.choice([f"--user {user}", f"--file {world.site.vault}/{user}.yaml"])
    world.ctl(f"certificate revoke {selector} --yes", done="already")
    world.revoked += [each._replace(revision=0) for each in world.valid if each.user == user]
    world.valid = [each for each in world.valid if each.user != user]


@Operation("user delete, user revoke-role, role delete, role revoke-permission",
           when=lambda s: s.is_managed)
def withdraw_access(world: Fleet, rng: Random) -> None:
    user = _add_user(world, is_administrator=False)
    commands = [f"user delete {user}", f"user revoke-role {user} {user}", f"role delete {user}",
                f"role revoke-permission {user} load/ --prefix"]
    world.ctl(rng.choice(commands), done="not found|not granted")
    world.revoked.append(world.valid.pop()._replace(revision=world.ledger.write()))


@Operation("token revoke", when=lambda s: s.is_managed)
def revoke_token(world: Fleet, rng: Random) -> None:
    token = world.ctl("member invite").stdout.strip()
    world.ctl("token revoke --all --yes")
    host = world.install(world.new_host(), "join", token)
    host.server.launch()
    require(not host.server.serves_or_exits(), Belief.REVOCATION, "a revoked token has joined")
    host.erase()


@Operation("authority recovery-key", when=lambda s: s.is_managed and not (s.is_old and s.has_standby),
           then=lambda s: {"has_recovery_key": True})
def set_recovery_key(world: Fleet, rng: Random) -> None:
    path = world.site.vault / f"{world.new_name('recovery')}.key"
    world.ctl(f"authority recovery-key {path}")
    world.use_recovery_key(path)


def _own_certificate(world: World) -> Certificate:
    identity = patiently(Belief.ACCESS, world.endpoints)[0].identity
    assert identity
    return Certificate("the owner's certificate from before the rotation", identity)


@Operation("authority rotate", on="both", when=lambda s: s.is_managed and not s.is_rotating,
           then=lambda s: {"is_rotating": True}, accidents=ALL_MEMBERS_UP)
def rotate_authorities(world: World, rng: Random) -> None:
    world.retiring = [*world.valid, _own_certificate(world)]
    world.ctl("authority rotate", done="retire")


@Operation("authority retire", on="both", when=lambda s: s.is_rotating,
           then=lambda s: {"is_rotating": False}, accidents=ALL_MEMBERS_UP)
def retire_authorities(world: World, rng: Random) -> None:
    for certificate in world.retiring:
        if certificate in world.valid and isinstance(world, Fleet):
            world.valid.remove(certificate)
            if not any(each.user == certificate.user for each in world.valid):
                _certify(world, certificate.user)
    world.ctl("authority retire --yes", done="no rotation|no old|nothing to retire")
    world.revoked += [each._replace(revision=0) for each in world.retiring]


@Operation(when=lambda s: s.is_managed and not (s.is_old and s.has_standby),
           then=lambda s: {"is_rotating": False})
def rotate_after_theft(world: Fleet, rng: Random) -> None:
    stolen, path = _own_certificate(world), world.site.vault / f"{world.new_name('recovery')}.key"
    is_at_once = world.shape.has_recovery_key and rng.random() < 0.5
    world.ctl("authority rotate --retire-now --yes" + f" --recovery-key-file {path}" * is_at_once)
    world.revoke_all()
    world.revoked.append(stolen)
    if world.shape.has_recovery_key:
        if not is_at_once:
            world.linger(3)
            world.ctl(f"authority recovery-key {path}")
        world.use_recovery_key(path)
    for host in [each for each in world.voters if each not in world.running]:
        if rng.random() < 0.5:
            world.replace(host)
        else:
            host.shell(f"cp {world.console.disk}/data/tls/authorities data/tls/")


@Operation("martlet admin-config", when=lambda s: s.is_managed)
def lose_admin_file(world: Fleet, rng: Random) -> None:
    host = rng.choice(world.voters)
    with world.ledger.lock:
        host.shell(f"rm {ADMIN_FILE}")
        world.do("martlet admin-config --data-dir data", host)


@Operation("auth disable, auth enable", when=lambda s: s.is_managed)
def disable_authentication(world: Fleet, rng: Random) -> None:
    """The remedy that `status` prints enables it again."""
    world.ctl("auth disable")


@Operation("user passwd", when=lambda s: s.is_managed)
def change_password(world: Fleet, rng: Random) -> None:
    user = world.new_name("person")
    world.ctl(f"user add {user}:first", done="already exists")
    world.ctl(f"user grant-role {user} root")
    world.do(f"echo second | martletctl user passwd {user} --interactive=false")
    login = f"--endpoints {world.url(rng.choice(world.running))} get key --user {user}"
    world.ctl(f"{login}:second")
    result = world.run(f"martletctl {login}:first")
    require(result.code, Belief.REVOCATION, "a replaced password is accepted")
