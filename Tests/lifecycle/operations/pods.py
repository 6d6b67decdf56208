"""The operations of helm.md, and accidents in Kubernetes. Each is followed by a rollout."""

import functools
from random import Random

from support.artifacts import output

from lifecycle import checks
from lifecycle.beliefs import Belief, require
from lifecycle.installation import Installation
from lifecycle.model import SURROUNDINGS, Operation

PodOperation = functools.partial(Operation, on="pods", accidents=SURROUNDINGS)


@PodOperation("martlet pod", when=lambda s: s.voters < 5, then=lambda s: {"voters": s.voters + 2})
def scale_up(world: Installation, rng: Random) -> None:
    world.helm(replicaCount=world.shape.voters + 2)


@PodOperation(when=lambda s: s.voters > 1, then=lambda s: {"voters": s.voters - 2})
def scale_down(world: Installation, rng: Random) -> None:
    world.helm(replicaCount=world.shape.voters - 2)


@PodOperation()
def scale_to_zero(world: Installation, rng: Random) -> None:
    world.helm(replicaCount=0)
    world.wait_for_rollout()
    world.helm(replicaCount=world.shape.voters)


@PodOperation()
def change_image(world: Installation, rng: Random) -> None:
    world.helm(image={"tag": world.new_name("tag")})


@PodOperation()
def delete_pods(world: Installation, rng: Random) -> None:
    ordinals = rng.sample(world.ordinals, rng.randint(1, world.shape.voters))
    world.stop(ordinals, force=rng.random() < 0.5)
    world.start(ordinals)


@PodOperation()
def reinstall(world: Installation, rng: Random) -> None:
    world.site.record("helm uninstall demo")
    world.release.uninstall()
    world.helm(**world.release.values)


@PodOperation(then=lambda s: {"backup": "bucket"})
def back_up_pods(world: Installation, rng: Random) -> None:
    variables = world.bucket.variables
    world.site.record("kubectl create secret generic s3 --from-env-file=ACCESS_KEY")
    world.kubernetes.objects.put_secret(
        "s3", {name: variables[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")})
    world.helm(backup={"url": f"{world.bucket.url}/{world.new_name('backup')}",
                       "existingSecret": "s3", "region": variables["AWS_REGION"],
                       "endpoint": variables["AWS_ENDPOINT_URL"]})


def _add_key(world: Installation) -> str:
    """Returns the name of its entry in the Secret."""
    key = world.new_encryption_key()
    world.site.record(f"# The Secret keys gets the entry {key.name}.")
    world.kubernetes.objects.put_secret(
        "keys", {each.name: each.read_text() for each in world.encryption_keys})
    return key.name


@PodOperation(when=lambda s: not s.is_encrypted, then=lambda s: {"is_encrypted": True})
def encrypt_pods(world: Installation, rng: Random) -> None:
    world.helm(encryption={"existingSecret": "keys", "keyFilename": _add_key(world)})


@PodOperation(when=lambda s: s.is_encrypted)
def rotate_pod_key(world: Installation, rng: Random) -> None:
    old, new = world.encryption_keys[0].name, _add_key(world)
    world.helm(encryption={"otherKeyFilename": new})
    world.wait_for_rollout()
    world.helm(encryption={"keyFilename": new, "otherKeyFilename": old})


@PodOperation(when=lambda s: s.is_managed and not s.has_recovery_key,
              then=lambda s: {"has_recovery_key": True})
def set_pod_recovery_key(world: Installation, rng: Random) -> None:
    world.site.record("kubectl create secret generic recovery --from-file=key=recovery.key")
    world.kubernetes.objects.put_secret("recovery", {"key": rng.randbytes(32).hex()})
    world.helm(recoveryKey={"existingSecret": "recovery"})
    world.wait_for_rollout()
    # The pods set the key by themselves only if the authorities have never been rotated.
    if world.retiring:
        world.ctl("authority recovery-key /etc/martlet/recovery-key/key")


@PodOperation(when=lambda s: s.voters >= 3)
def lose_volume(world: Installation, rng: Random) -> None:
    world.lose_volumes([rng.choice(world.ordinals)])


@PodOperation(when=lambda s: s.voters >= 3)
def recover_pods(world: Installation, rng: Random) -> None:
    """The lost pods return with empty volumes, or after the recovery with their data."""
    lost = rng.sample(world.ordinals, world.shape.voters // 2 + 1)
    if rng.random() < 0.5:
        world.lose_volumes(lost)
    else:
        world.stop(lost, force=True)
    world.ledger.accept_loss_after(world.ledger.secured)
    world.recover("pod-")
    world.ledger.retained = world.ledger.write()
    world.start(lost)


@PodOperation(when=lambda s: s.backup,
              then=lambda s: {"is_rotating": s.is_rotating and s.has_recovery_key})
def restore_pods(world: Installation, rng: Random) -> None:
    identity = world.endpoints()[0].identity
    world.lose_volumes(world.ordinals)
    world.ledger.accept_loss_after(world.ledger.secured)
    world.recover("backup-")
    world.wait_for_rollout()
    world.ledger.retained = world.ledger.write()
    if identity:
        is_accepted = world.endpoints()[0].accepts(identity)
        require(is_accepted == world.shape.has_recovery_key, Belief.ACCESS,
                f"the earlier client Secret is {'accepted' if is_accepted else 'rejected'}")


@PodOperation()
def roll_back_state(world: Installation, rng: Random) -> None:
    """The state Secret returns from a backup of the namespace."""
    index = int(rng.random() * len(world.earlier_states))
    world.site.record(f"kubectl replace -f state-before-step-{index + 1}.yaml")
    world.kubernetes.objects.put(world.earlier_states[index])
    world.linger(8)


@PodOperation()
def migrate_volumes(world: Installation, rng: Random) -> None:
    """A tool that copies volumes leaves root as the owner, and fsGroup makes them accessible."""
    world.stop(world.ordinals)
    for ordinal in world.ordinals:
        volume = world.release.volume(ordinal)
        world.site.record(f"chown -R 0:0 {volume.name}")
        output("chown", "-R", "0:0", volume)
    world.start(world.ordinals)


@PodOperation()
def copy_release(world: Installation, rng: Random) -> None:
    """A drill in another namespace, during which one of the original's pods is evicted."""
    name, with_secrets = world.new_name("drill"), rng.random() < 0.5
    world.site.record(f"# The volumes{' and Secrets' * with_secrets} are copied to {name}.\n"
                      f"helm install demo CHART --namespace {name} --values SAME")
    namespace = world.kubernetes.add_namespace(name)
    for secret in world.kubernetes.objects.all("secrets"):
        if not secret["metadata"]["name"].startswith(world.release.set_name):
            namespace.objects.put(secret)
    copy = world.release.copy_to(namespace, with_secrets=with_secrets).apply(wait=False)
    evicted = [rng.choice(world.ordinals)]
    world.linger(4)
    world.stop(evicted)
    world.linger(10)
    world.start(evicted)
    world.linger(4)
    checks.data(world)
    world.site.record(f"helm uninstall demo --namespace {name}")
    copy.uninstall()
