"""The generated code has two parts, so that an application compiles only the messages that it can send."""

from typing import NamedTuple


class Part(NamedTuple):
    # The folder of its messages in Sources/Network. That of their C code has the prefix C.
    folder: str
    # The folder of its clients.
    client_folder: str
    # The prefix of its table in C, and the header that declares the table.
    table: str
    header: str
    # The modules with its messages and with those that they refer to.
    modules: tuple[str, ...]


API = Part("Proto", "RPC", "martlet_message", "martlet_proto.h", ("MartletProto",))
INTERNAL = Part("InternalProto", "RPCServer", "martlet_internal_message", "martlet_internal.h",
                ("MartletInternalProto", "MartletProto"))
