"""The way back from the Debian package. Functions stand in for systemd and for the download of etcd."""

import pytest
from guide_blocks import section_blocks
from support.switching import GUIDE
from support.unlinted import debian

release, package, root = debian.release, debian.package, debian.root
pytestmark = [pytest.mark.packaging, pytest.mark.root]


def test_debians_etcd_continues_with_the_current_data(package, root, tmp_path):
    variables, installation = (block.text for block in section_blocks(GUIDE, "From the Debian package"))
    debian.run_with_package(f"""
```sh
cp /usr/bin/etcd etcd.saved
```
{debian.PAGE_OF_DEBIANS_ETCD}
```sh
etcdctl put later yes
```

<!-- stop 10.0.0.100 -->

```sh
{variables}
martletutl migrate to-etcd save shared -- $FLAGS
martletutl migrate to-etcd restore shared -- $FLAGS
systemctl() {{ true; }}
apt-get() {{ dpkg --no-triggers --remove martlet && cp etcd.saved /usr/bin/etcd; }}
{installation}
```

```sh background
exec setpriv --reuid=etcd --regid=etcd --init-groups env ETCD_NAME=here ETCD_DATA_DIR=/var/lib/etcd/default /usr/bin/etcd # etcd
```

```sh
{root}/usr/bin/martletutl migrate to-etcd verify shared
```

```text
etcd has all 2 keys of revision 3
```
""", package, root, tmp_path, ["ETCD_NAME=here"])
