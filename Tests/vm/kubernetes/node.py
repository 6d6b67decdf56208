"""A virtual machine with containerd and a pod network, and without access to other hosts."""

import json
import pathlib
import re
import shlex
import tempfile

import assembled_images
from machine import IMAGE, Machine

PROGRAMS = IMAGE / "kubernetes/bin"
ADDRESS = "10.0.2.15"
POD_NETWORK = "10.244.0.0/24"
CTR = "ctr --namespace k8s.io"
CONTAINERD = f"""
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{assembled_images.PAUSE}"
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
"""
CNI = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{
    "type": "bridge", "isDefaultGateway": True, "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": POD_NETWORK}}]}
KUBELET = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
           "cgroupDriver": "cgroupfs", "resolvConf": "", "localStorageCapacityIsolation": False,
           # No image can be pulled again.
           "imageGCHighThresholdPercent": 100}


class Node(Machine):
    def __init__(self, *forwardings: str):
        super().__init__("restrict=on", "ipv6=off", *forwardings)

    def start_runtime(self) -> None:
        self.write("/etc/containerd/config.toml", CONTAINERD)
        self.write("/etc/cni/net.d/pods.conflist", json.dumps(CNI))
        # qemu drops the packets on the default route, but the addresses of Services need one.
        self.run("""
            : >/etc/resolv.conf
            systemctl stop '*.timer'
            ip route replace default via 10.0.2.2
            modprobe --all overlay br_netfilter
            sysctl -q net.ipv4.ip_forward=1
            iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE
            systemctl start containerd""")
        self.load_image(assembled_images.pause())

    def write(self, path: str, text: str) -> None:
        self.run(f"mkdir -p $(dirname {path}) && printf %s {shlex.quote(text)} >{path}")

    def load_image(self, archive: bytes) -> str:
        """Returns its name. Under emulation, the shared directory is much faster than SSH."""
        with tempfile.NamedTemporaryFile(dir=IMAGE, suffix=".tar") as file:
            pathlib.Path(file.name).write_bytes(archive)
            # The machine's cache would mistake the file for an earlier one with the same inode.
            printed = self.output(f"echo 2 >/proc/sys/vm/drop_caches; {CTR} images import {file.name}")
        return re.search(r"unpacking (\S+)", printed)[1]

    def start_service(self, program: str, *arguments: str) -> None:
        self.run(f"systemd-run --unit={program} --property=Restart=always --setenv=GOGC=400 "
                 f"{PROGRAMS / program} {shlex.join(arguments)}")
