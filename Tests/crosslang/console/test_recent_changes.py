"""The recent changes that the console's undo offers, a key's last change, and the zone of times."""

import concurrent.futures
import datetime
import json
import urllib.request

import pytest
from console import Console, base64_of
from harness import Member, etcdctl
from support import pages
from support.pages import MARKUP, ZONE_TEXT, check, opened, rows

pytestmark = pytest.mark.exhaustive

browser = pages.browser
ROOT, ALICE = "--user=root:secret", "--user=alice:secret"


def ctl(member: Member, *words: str) -> str:
    return etcdctl(member, "--command-timeout=60s", *words, timeout=90).stdout


def write(member: Member, *words: str) -> int:
    return json.loads(ctl(member, "-w=json", *words))["header"]["revision"]


def put_many(member: Member, key: str, count: int) -> None:
    url = f"http://127.0.0.1:{member.port}/v3/kv/put"
    body = json.dumps({"key": base64_of(key)}).encode()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: urllib.request.urlopen(url, body, timeout=60).close(), range(count)))


@pytest.fixture(scope="module")
def secured():
    """Alice may use the keys in shop/."""
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        for words in ("user add root:secret", "user grant-role root root", "user add alice:secret", "role add shop",
                      "role grant-permission shop readwrite shop/ --prefix", "user grant-role alice shop", "auth enable"):
            ctl(member, *words.split())
        yield member


@pytest.fixture(scope="module")
def page(browser, secured):
    with opened(browser, f"--endpoints={secured.endpoint}", ALICE) as tab:
        yield tab


@pytest.mark.tools
@pytest.mark.exhaustive
def test_an_undo_is_chosen_from_the_recent_changes(secured, page):
    first = write(secured, ROOT, "put", f"shop/a/{MARKUP}", "good")
    write(secured, ROOT, "put", "shop/a/price", "10")
    write(secured, ROOT, "put", "elsewhere", "v")
    write(secured, ALICE, "put", "shop/a/price", "0")
    write(secured, ROOT, "del", "shop/a/", "--prefix")
    page.run("location.hash = '#/undo/'")
    page.see("The recent changes cannot be listed. Permission denied", ".changes")
    page.type("input[name=folder]", "shop/a/")
    page.see("2 deleted", ".changes")
    assert [[int(row[0]) - first, *row[2:5]] for row in rows(page, ".changes")] == [
        [4, "root", "2 deleted", f"shop/a/{MARKUP} and 1 more"], [3, "alice", "modified", "shop/a/price"],
        [1, "root", "created", "shop/a/price"], [0, "root", "created", f"shop/a/{MARKUP}"]]
    assert all(row[1].endswith(ZONE_TEXT) for row in rows(page, ".changes"))

    page.click(".changes tbody tr:nth-child(2) button")
    page.see("2 to restore, 0 to revert, 0 to delete", ".outcome")
    assert page.run("document.querySelectorAll('.changes .undone').length") == 2
    check(page, "undo")
    page.click(".outcome button", "Apply")
    page.click("dialog button", "Undo")
    page.see("Restored 2", ".outcome")
    assert ctl(secured, ROOT, "get", "shop/a/", "--prefix", "--print-value-only").split() == ["good", "10"]
    # The undo is now a change that can be undone.
    page.see("alice", ".changes tbody tr")


@pytest.mark.tools
def test_a_key_shows_its_last_change(secured, page):
    before = datetime.datetime.now(datetime.UTC) - datetime.timedelta(milliseconds=1)
    write(secured, ROOT, "put", "shop/name", "Corner shop")
    after = datetime.datetime.now(datetime.UTC)
    page.run("location.hash = '#/key/shop/name'")
    page.see("author\nroot", ".facts")
    assert before <= datetime.datetime.fromisoformat(page.run("document.querySelector('.facts time').dateTime")) <= after
    write(secured, ALICE, "put", "shop/name", "Alice's shop")
    page.see("author\nalice", ".facts")
    page.click("#history")
    page.see(ZONE_TEXT, ".history")
    check(page, "key")


@pytest.mark.tools
def test_times_are_written_and_read_in_the_browsers_zone(secured, page):
    page.run("location.hash = '#/watch/shop/'")
    page.see("Watching.")
    write(secured, ROOT, "put", "shop/timed", "v")
    page.see(ZONE_TEXT, ".events")
    check(page, "watch")
    page.run("location.hash = '#/undo/shop/'")
    page.wait("document.activeElement.name === 'moment'")
    for text, instant in [("2001-02-03 10:15", "2001-02-03T04:30:00"), (f"2001-02-04 10:15:07 {ZONE_TEXT}", "2001-02-04T04:30:07"),
                          ("2001-02-05 10:15:00 UTC", "2001-02-05T10:15:00"), ("2001-02-06T10:15:00Z", "2001-02-06T10:15:00")]:
        page.type("input[name=moment]", text)
        page.press("Enter")
        page.see(f"does not reach back to {instant}", ".outcome")


@pytest.mark.tools
@pytest.mark.exhaustive
def test_etcd_has_changes_without_times(browser, etcd):
    write(etcd, "put", "shop/a", "good")
    revision = write(etcd, "put", "shop/a", "bad")
    with opened(browser, f"--endpoints={etcd.endpoint}") as page:
        page.run("location.hash = '#/key/shop/a'")
        page.see("version", ".facts")
        assert "last change" not in page.text()
        page.press("u")
        page.see("modified", ".changes")
        assert rows(page, ".changes")[0] == [str(revision), "modified", "shop/a", "Select"]
        page.click(".changes button", "Select")
        page.see("0 to restore, 1 to revert", ".outcome")
        check(page, "undo-etcd")


@pytest.mark.exhaustive
def test_where_the_list_ends(martlet):
    with Console(f"--endpoints={martlet.endpoint}", "--command-timeout=60s") as console:
        console.let_in()

        def listed(prefix: str) -> tuple[list[int], str]:
            status, answer = console.call("undoChanges", prefix=base64_of(prefix))
            assert status == 200, answer
            return [change["revision"] for change in answer["changes"]], answer["end"]

        assert listed("") == ([], "beginning")
        quiet = [write(martlet, "put", "quiet/key", value) for value in "ab"]
        # More than the first search covers.
        put_many(martlet, "busy/key", 120)
        newest = write(martlet, "put", "busy/key", "last")
        assert listed("busy/") == (list(range(newest, newest - 20, -1)), "limit")
        assert listed("quiet/") == (quiet[::-1], "beginning")
        # The state before the first change is then gone.
        ctl(martlet, "compact", str(quiet[0]))
        assert listed("quiet/") == ([quiet[1]], "compaction")
        assert console.call("undoChanges", prefix=base64_of("_etcd/v2/dir"))[0] == 400
