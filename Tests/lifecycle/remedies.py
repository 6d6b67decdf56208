"""Follows the steps that `status` prints, as a person who knows what has happened."""

import re
import shlex

from lifecycle.beliefs import Belief, Violation
from lifecycle.fleet import Fleet, printed_flags
from lifecycle.hosts import Host
from lifecycle.world import Json, World

# Steps for situations in which no operation leaves the cluster, such as a lost machine.
INAPPLICABLE = re.compile(
    r"(?!If the original cluster is gone)(If|Otherwise|Or|Either|As a last resort|They may have)\b"
    r"|.*\. If .*:$")


def problems(report: Json) -> list[Json]:
    return [problem for problem in report["problems"] if problem["severity"] != "note"]


def describe(report: Json) -> str:
    lines = [report["verdict"]]
    for problem in problems(report):
        lines.append(f"  {problem['summary']} ({problem.get('cause', '')})")
        lines += [f"    {step['text']} {step.get('command', '')}" for step in problem["steps"]]
    return "\n".join(lines)


def follow(world: World, problem: Json) -> bool:
    """Returns False if the problem's steps only ask for patience."""
    steps = [step for step in problem["steps"] if not INAPPLICABLE.match(step["text"])]
    has_acted = False
    try:
        for step in steps:
            if command := step.get("command"):
                _run(world, step["text"], command)
                has_acted = True
            elif isinstance(world, Fleet):
                has_acted |= _restart(world, step["text"])
    except Violation as error:
        raise Violation(Belief.REMEDY, f"{problem['summary']}: {error}") from None
    if has_acted:
        world.site.record(f"# That was the remedy for: {problem['summary']}")
    return has_acted


def follow_at_standby(world: Fleet, host: Host, report: Json) -> None:
    """The standby keeps its data if its history has only moved, and its status allows that."""
    url = world.report["backup"]["url"]
    is_same_history = report["standby"]["url"].endswith(url.rpartition("/")[2])
    world.site.record("# " + describe(report).replace("\n", "\n# "))
    if is_same_history and "If the backup has moved, restart" in describe(report):
        host.server.flags["standby-of"] = url
        host.server.restart()
    else:
        world.remove_standby()
        world.start_standby(host)


def _run(world: World, text: str, command: str) -> None:
    host = None
    if isinstance(world, Fleet) and (named := re.search(r"machine of (\w+)", text)):
        host = next(each for each in world.members if each.member == named[1])
    world.do(command, host)
    match shlex.split(command):
        case ["martletctl", "setting", "set", name, _]:
            world.settings[name] = world.stored_settings()[name]


def _restart(world: Fleet, text: str) -> bool:
    match = re.match(r"Restart (.+?)(?:\.$| without --([a-z-]+)| with (--\S+=.*)\.$)", text)
    if not match:
        return False
    hosts = [host for host in world.members if host.member in re.findall(r"\w+", match[1])]
    for host in hosts:
        host.server.flags.pop(match[2], None)
        world.tuning.pop(match[2], None)
        host.server.flags |= printed_flags(match[3] or "")
        host.server.restart()
    return bool(hosts)
