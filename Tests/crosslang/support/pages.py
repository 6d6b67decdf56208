"""Pages of `martletctl console` in a browser."""

import contextlib
import datetime
import os
import pathlib
import zoneinfo
from collections.abc import Callable, Iterator

import pytest
from browser import Browser, Page
from cluster_load import eventually
from console import Console

# The browser's time zone, which differs from martletctl's by a fraction of an hour.
ZONE, ZONE_TEXT = "Asia/Kathmandu", "UTC+05:45"
MARKUP = "<img src=x>"


@pytest.fixture(scope="module")
def browser():
    with Browser() as running:
        yield running


@contextlib.contextmanager
def opened(browser: Browser, *flags: str, **options) -> Iterator[Page]:
    """A tab with a new console that has these flags of martletctl."""
    with Console("--dial-timeout=60s", "--command-timeout=60s", *flags) as console, Page(browser, **options) as page:
        page.call("Emulation.setTimezoneOverride", timezoneId=ZONE)
        page.open(console.address)
        page.wait("document.title.startsWith('Keys')")
        yield page
        assert page.complaints() == []


def visit(page: Page, title: str) -> None:
    page.click("nav a", title)
    page.wait(f"document.title.startsWith({title!r})")
    page.see("As of", ".title")


def refresh_until(page: Page, *texts: str, condition: Callable[[], bool] = lambda: True) -> None:
    def is_shown() -> bool:
        page.click(".title button", "Refresh")
        page.see("As of", ".title")
        shown = page.run("document.querySelector('main').innerText")
        return all(text in shown for text in texts) and condition()

    try:
        eventually(f"{texts} on the page", is_shown, pause=0.2)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{page.text()}") from None


def rows(page: Page, place: str) -> list[list[str]]:
    """The visible cells of a table, with white space reduced to single spaces."""
    found = page.run(f"[...document.querySelectorAll('{place} tbody tr')].map((row) => "
                     "[...row.cells].filter((cell) => cell.checkVisibility()).map((cell) => cell.innerText))")
    return [[" ".join(cell.split()) for cell in row] for row in found]


def shown_time(text: str) -> str:
    """A time in RFC 3339, as the page must show it."""
    return f"{datetime.datetime.fromisoformat(text).astimezone(zoneinfo.ZoneInfo(ZONE)):%Y-%m-%d %H:%M:%S} {ZONE_TEXT}"


def check(page: Page, name: str) -> None:
    """Checks the rules of every page. Saves a screenshot if MARTLET_SCREENSHOTS names a directory."""
    if folder := os.environ.get("MARTLET_SCREENSHOTS"):
        page.picture(str(pathlib.Path(folder) / f"{name}.png"))
    text = page.run("document.querySelector('main').innerText")
    assert not any(word in text for word in ("undefined", "NaN", "[object", "null")), text
    assert page.run("document.querySelectorAll('main img').length") == 0
    assert page.run("document.documentElement.scrollWidth <= innerWidth && document.querySelector('main').scrollWidth <= innerWidth")
    for instant, shown in page.run("[...document.querySelectorAll('main time')].map((time) => [time.dateTime, time.textContent])"):
        assert shown.endswith(ZONE_TEXT) and shown_time(instant).endswith(shown), (instant, shown)
