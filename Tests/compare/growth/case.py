"""The description of a case."""

import dataclasses
from collections.abc import Callable

from etcd_releases import is_older

from growth.trial import Trial

Step = Callable[[Trial], None]


def always(release: str) -> bool:
    return True


def never(release: str) -> bool:
    return False


def since(version: str) -> Callable[[str], bool]:
    return lambda release: not is_older(release, version)


@dataclasses.dataclass(frozen=True)
class Data:
    """The content of a store. The cases that have the same one start from copies of one directory."""

    # Follows the size in the report.
    unit: str
    # The usual size.
    size: int
    fill: Step | None = None
    is_managed: bool = False

    def sized(self, size: int) -> "Data":
        return dataclasses.replace(self, size=size)


@dataclasses.dataclass(frozen=True)
class Case:
    name: str
    data: Data
    # Has one block of `Trial.measured`, and checks the result.
    run: Step
    # Whether the case also runs on a release of etcd.
    etcd: Callable[[str], bool] = always
    # Whether clients reach the member with round trips of 20 ms.
    is_distant: bool = False
