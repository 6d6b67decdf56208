"""The seeds of tests that choose at random."""

import os
import random

IS_LONG = os.environ.get("MARTLET_LONG") == "1"


def make_seed(gate: int = 1) -> int:
    """The number in MARTLET_SEED, or a fresh one when that is `random`. Without MARTLET_SEED it is `gate`, except
    for a long run, which takes a fresh one, too. Prints it."""
    wanted = os.environ.get("MARTLET_SEED") or ("random" if IS_LONG else gate)
    seed = random.SystemRandom().randrange(10**9) if wanted == "random" else int(wanted)
    print(f"MARTLET_SEED={seed} repeats this run")
    return seed
