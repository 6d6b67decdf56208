"""The test's own calls, as root. They are retried at other members, so they must be idempotent."""

import time

import grpc
from cluster_load import API, PATIENCE_SECONDS

PASSWORD = "secret"


class Administrator:
    """For one thread at a time."""

    def __init__(self, api: API, members: list):
        self.api, self.pb = api, api.pb
        self.channels = [api.channel(member) for member in members]
        self.metadata = None

    def log_in(self, timeout: float) -> list[tuple[str, str]]:
        request = self.pb.AuthenticateRequest(name="root", password=PASSWORD)
        try:
            return [("token", self.api.grpc.AuthStub(self.channels[0]).Authenticate(request, timeout).token)]
        except grpc.RpcError as error:
            if "not enabled" in error.details():
                return []
            raise

    def call(self, method: str, request, done_if: str | None = None):
        """`done_if` is the text of an error that counts as success."""
        service, name = method.split("/")
        deadline, timeout = time.monotonic() + PATIENCE_SECONDS, 0.5
        while True:
            try:
                if self.metadata is None:
                    self.metadata = self.log_in(timeout)
                stub = getattr(self.api.grpc, f"{service}Stub")(self.channels[0])
                response = getattr(stub, name)(request, timeout, self.metadata)
                return list(response) if name == "Snapshot" else response
            except grpc.RpcError as error:
                if done_if and done_if in error.details():
                    return None
                if time.monotonic() > deadline:
                    raise
                if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED:
                    timeout *= 1.2
            self.channels.append(self.channels.pop(0))
            self.metadata = None
            time.sleep(0.1)

    def read(self, prefix: str):
        """The keys below `prefix/`, oldest first."""
        return self.call("KV/Range", self.pb.RangeRequest(
            key=f"{prefix}/".encode(), range_end=f"{prefix}0".encode(), sort_order="ASCEND", sort_target="CREATE"))

    def enable_authentication(self) -> None:
        """The user `app` may use only the keys below `app/`."""
        for name in ("root", "app"):
            self.call("Auth/UserAdd", self.pb.AuthUserAddRequest(name=name, password=PASSWORD), "already exists")
            self.call("Auth/RoleAdd", self.pb.AuthRoleAddRequest(name=name), "already exists")
            self.call("Auth/UserGrantRole", self.pb.AuthUserGrantRoleRequest(user=name, role=name))
        self.call("Auth/RoleGrantPermission", self.pb.AuthRoleGrantPermissionRequest(
            name="app", perm={"permType": "READWRITE", "key": b"app/", "range_end": b"app0"}))
        self.call("Auth/AuthEnable", self.pb.AuthEnableRequest())
        self.metadata = None

    def close(self) -> None:
        for channel in self.channels:
            channel.close()
