"""The static link of a release, with a stub and Debian 12's arm64 libraries. It needs no build of Martlet."""

import pathlib
import subprocess
import sys

import pytest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
TARGET = ["--target=aarch64-linux-gnu", f"--sysroot={ROOT}/.build/arm64/static"]
LINK = "import pathlib, sys, static_programs as s; s.link_static_program(pathlib.Path(sys.argv[1]), *sys.argv[2:])"
MARTLET_ENTRY_COUNT = 3247
# The code of -fPIC and -fpic. Different registers keep lld from replacing the load with an addition.
LONG_LOAD = "adrp x1, :got:{0}; ldr x2, [x1, :got_lo12:{0}]"
SHORT_LOAD = "adrp x1, _GLOBAL_OFFSET_TABLE_; ldr x2, [x1, :gotpage_lo15:{0}]"


@pytest.fixture(scope="module")
def stub(tmp_path_factory) -> pathlib.Path:
    file = tmp_path_factory.mktemp("stub") / "stub.o"
    subprocess.run([HERE / "fetch", "static"], check=True)
    subprocess.run(["clang", *TARGET, "-fPIC", "-c", HERE / "static_stub.c", "-o", file], check=True)
    return file


def link(stub: pathlib.Path, folder: pathlib.Path, entry_count: int, padding: int = 0,
         load: str = LONG_LOAD) -> subprocess.CompletedProcess:
    """The padding moves the global offset table within its page."""
    (folder / "table.s").write_text("\n".join([
        ".globl sum_of_variables; sum_of_variables: mov x0, 0",
        *(f"{load.format(f'v{number}')}; ldr x2, [x2]; add x0, x0, x2" for number in range(entry_count)),
        "ret; .data; .balign 8",
        *(f".globl v{number}; v{number}: .quad {number}" for number in range(entry_count)),
        f'.section .data.rel.ro.padding, "awR"; .zero {padding}\n']))
    return subprocess.run([sys.executable, "-c", LINK, folder / "stub", *TARGET, stub, folder / "table.s"],
                          cwd=ROOT / "Sources/Packaging", capture_output=True, text=True, check=False)


@pytest.mark.parametrize(("entry_count", "padding"), [
    *((MARTLET_ENTRY_COUNT, padding) for padding in range(0, 4096, 256)), (4 * MARTLET_ENTRY_COUNT, 0)])
def test_the_program_runs(stub, tmp_path, entry_count: int, padding: int) -> None:
    linked = link(stub, tmp_path, entry_count, padding)
    assert linked.returncode == 0, linked.stderr
    printed = subprocess.check_output(["qemu-aarch64", "-cpu", "cortex-a72", "stub"], cwd=tmp_path, timeout=60)
    assert int(printed) == sum(range(entry_count))


def test_an_entry_out_of_range_fails_the_link(stub, tmp_path) -> None:
    linked = link(stub, tmp_path, 4097, load=SHORT_LOAD)
    assert linked.returncode == 1 and "global offset table" in linked.stderr
    assert not (tmp_path / "stub").exists()


def test_the_link_is_reproducible(stub, tmp_path_factory) -> None:
    first, second = (tmp_path_factory.mktemp(name) for name in ("first", "second"))
    for folder in (first, second):
        link(stub, folder, 1).check_returncode()
    assert (first / "stub").read_bytes() == (second / "stub").read_bytes()
