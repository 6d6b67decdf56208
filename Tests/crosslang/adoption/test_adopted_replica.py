"""`martlet adopt` with a read replica, which is started by a configuration file."""

import pytest
from harness import martlet_binary
from support.adoption import OldCluster, OldMember
from support.credentials import authority_secrets, files_with

pytestmark = pytest.mark.exhaustive


def test_a_read_replica_gets_certificates_but_no_keys(tmp_path):
    with OldCluster(size=1) as cluster:
        voter, replica = cluster.old[0], OldMember("r", cluster.home, "http")
        cluster.old_ctl("member", "add", "r", "--read-replica", f"--peer-urls={replica.old_peer_url}")
        cluster.members.append(replica)
        cluster.old.append(replica)
        replica.initial_cluster = f"{voter.initial_cluster},r={replica.old_peer_url}"
        replica.flags += ["--initial-cluster-state=existing", f"--wal-dir={replica.directory}/log"]
        file = tmp_path / "etcd.yaml"
        file.write_text("".join(flag[2:].replace("=", ": ", 1) + "\n" for flag in replica.command()[1:]))
        replica.command = lambda: [martlet_binary(), f"--config-file={file}"]
        replica.start()
        assert "must be a voter" in replica.adopt_fails()
        cluster.convert()
        replica.restart(replica.plain_command())
        cluster.ctl("put", "key", "value", at=replica)
        assert files_with(authority_secrets(voter), voter.data)
        assert not files_with(authority_secrets(voter), replica.data)
