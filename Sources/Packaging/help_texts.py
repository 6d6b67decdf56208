"""What programs say with --help, taken apart. Manual pages and completions are made of it, so that they have what the
programs have."""

import pathlib
import re
from typing import NamedTuple

from programs import output


class Command(NamedTuple):
    words: tuple[str, ...]
    help: str


class Flag(NamedTuple):
    name: str
    is_switch: bool
    about: str


def commands(program: pathlib.Path) -> list[Command]:
    """The program itself, without words, and all its commands, each behind the one that it belongs to."""
    found = [Command((), output(program, "--help"))]
    for command in found:
        for name in names_of_commands(program.name, command.help):
            if (program.name, name) != ("martlet", "version"):  # which takes no flags
                words = (*command.words, *name.split())
                found.append(Command(words, output(program, *words, "--help")))
    return [found[0], *sorted(found[1:])]


def names_of_commands(program: str, text: str) -> list[str]:
    section = re.search(r"^(?:SUB)?COMMANDS:\n((?:[ \t]+\S.*\n)+)", text, re.M)
    if section:
        return re.findall(r"^(?:\t|  )(\S+(?: \S+)*)(?:  .*)?$", section[1], re.M)
    # martlet has its commands among the lines of its usage.
    return re.findall(rf"^ +{program} ([a-z][a-z-]+(?: [a-z][a-z-]+)*)(?: [A-Z]+)?  ", text, re.M)


def flags(text: str) -> list[Flag]:
    """Those of martlet's help, each with the first line of what it is for."""
    found = re.findall(r"^  --([a-z][a-z0-9-]+)(?: \*)?(?:  '(.*)')?\n +(.*)", text, re.M)
    return [Flag(name, value in ("true", "false") or name in ("help", "version"), about)
            for name, value, about in found]
