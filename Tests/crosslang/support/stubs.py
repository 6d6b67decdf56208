"""The Python modules that grpcio-tools generates from the public proto files."""

import pathlib
import re
import subprocess
import sys

PROTO = pathlib.Path(__file__).resolve().parents[3] / "proto"


def generate_stubs(folder: pathlib.Path) -> None:
    """Writes them into `folder`, and makes them importable without a package, as `rpc_pb2`."""
    for file in [*PROTO.glob("martlet/etcd/*.proto"), *PROTO.glob("martlet/api/*.proto")]:
        (folder / file.name).write_text(re.sub(r'(?m)^import "martlet/\w+/', 'import "', file.read_text()))
    names = [file.name for file in folder.glob("*.proto")] + [str(file.relative_to(PROTO)) for file in PROTO.glob("grpc/**/*.proto")]
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", f"-I{PROTO}", "--python_out=.", "--grpc_python_out=.", *names],
                   check=True, cwd=folder)
    sys.path.insert(0, str(folder))
