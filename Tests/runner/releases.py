"""The releases whose servers the tests run. Tests/build-released builds them from the git history."""

from typing import NamedTuple


class Release(NamedTuple):
    commit: str
    # The environment variable that names the directory with its `martlet`.
    variable: str


RELEASES = {
    "0.2.0": Release("cdf35704", "MARTLET_RELEASED_BIN_DIR"),
    "0.3.0": Release("ed468cf7", "MARTLET_0_3_0_BIN_DIR"),
    "0.4.0": Release("2b4167a6", "MARTLET_0_4_0_BIN_DIR"),
    "0.5.0": Release("d04ea583", "MARTLET_0_5_0_BIN_DIR"),
    "0.6.0": Release("1255ee0f", "MARTLET_0_6_0_BIN_DIR"),
}
LAST = list(RELEASES)[-1]
