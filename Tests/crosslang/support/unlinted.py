"""The helpers that are defined in the test modules of Tests/unlinted-python.txt.

Those files do not change, so their helpers cannot move. Only this module imports them."""

import test_released as released
import test_v2_patroni as patroni
from test_abuse import DATA, HEADERS, WINDOW_UPDATE, RawClient, frame, literal
from test_certificate_matrix import SecureMember, goes_on, is_served
from test_cluster_disks import Disk, etcd_put, make_follower, run
from test_disk import fill, first_segment, frames, patch, refused, small_disk
from test_guides import run_page
from test_martletctl import SECONDS_MAX
from test_martletctl_keys import Store, member, store
from test_metrics import scrape, value
from test_peer_port import APP, Liar, block, entry, message, number
from test_released import answer, check_lease
from test_take_over import content, refusal
from test_tls import Files, TLSMember, mutual

# isort: split
# Its own imports need the names above.
import test_package as debian

__all__ = [
    "APP",
    "DATA",
    "HEADERS",
    "SECONDS_MAX",
    "WINDOW_UPDATE",
    "Disk",
    "Files",
    "Liar",
    "RawClient",
    "SecureMember",
    "Store",
    "TLSMember",
    "answer",
    "block",
    "check_lease",
    "content",
    "debian",
    "entry",
    "etcd_put",
    "fill",
    "first_segment",
    "frame",
    "frames",
    "goes_on",
    "is_served",
    "literal",
    "make_follower",
    "member",
    "message",
    "mutual",
    "number",
    "patch",
    "patroni",
    "refusal",
    "refused",
    "released",
    "run",
    "run_page",
    "scrape",
    "small_disk",
    "store",
    "value",
]
