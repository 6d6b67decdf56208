"""Runs a member on the file systems that failing_calls.c imitates."""

import pathlib

from harness import Member

from support import preload


def words(**variables: object) -> list[str]:
    return preload.words(pathlib.Path(__file__).with_suffix(".c"), **variables)


def apply(member: Member, **variables: object) -> Member:
    member.command = lambda command=member.command: [*words(**variables), *command()]
    return member
