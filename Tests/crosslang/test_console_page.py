"""The page of `martletctl console` in a real browser: everything that it offers, at one member and at three, with users,
over TLS, and at Debian's etcd 3.5."""

import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import subprocess
import time
import urllib.request

import pytest
from browser import Browser, Page
from console import Console
from harness import Cluster, Member, etcd_program, etcdctl
from test_martletctl import martletctl_binary
from test_tls import Files, TLSMember, mutual

TITLES = ["Keys", "Watch", "Members", "Leases", "Users", "Load"]
STORES = ["one member", "three members", "users", "tls", "etcd 3.5"]


class Store:
    """What a console is started for, and how etcdctl reaches the same."""

    def __init__(self, members: list[Member], endpoints: str, flags: list[str]):
        self.members = members
        self.endpoints = endpoints
        self.flags = flags
        self.url = endpoints.split(",")[0]

    def ctl(self, *words: str) -> str:
        return etcdctl(self.members[0], *self.flags, "--command-timeout=60s", *words, endpoint=self.url, timeout=90).stdout

    def post(self, path: str, token: str = "", **fields) -> dict:
        """A call of the JSON gateway, for what etcdctl has no command."""
        member = self.members[0]
        url = self.url if "://" in self.url else f"http://{self.url}"
        request = urllib.request.Request(f"{url}{path}", json.dumps(fields).encode(), {"Authorization": token})
        context = member.context() if isinstance(member, TLSMember) else None
        with urllib.request.urlopen(request, context=context, timeout=30) as answer:
            return json.load(answer)

    def raise_alarm(self) -> None:
        token = ""
        if "--user=root:secret" in self.flags:
            token = self.post("/v3/auth/authenticate", name="root", password="secret")["token"]
        member_id = json.loads(self.ctl("member", "list", "-w", "json"))["members"][0]["ID"]
        self.post("/v3/maintenance/alarm", token, action="ACTIVATE", alarm="NOSPACE", memberID=str(member_id))


@contextlib.contextmanager
def store_named(name: str, folder: pathlib.Path):
    if name == "three members":
        with Cluster("martlet") as cluster:
            yield Store(cluster.members, cluster.endpoints, [])
    elif name == "tls":
        files = Files(folder)
        with TLSMember("martlet", files, mutual(files), files.alice) as member:
            yield Store([member], member.endpoint, [f"--cacert={files.ca.certificate}", f"--cert={files.alice[0]}",
                                                    f"--key={files.alice[1]}"])
    else:
        kind = {"kind": "etcd", "release": "3.5"} if name == "etcd 3.5" else {"kind": "martlet"}
        with Member(**kind) as member:
            yield Store([member], member.endpoint, [])


def add_users(store: Store) -> None:
    for words in ("user add root:secret", "user grant-role root root", "user add alice:secret", "role add reader",
                  "role grant-permission reader read shop/ --prefix", "user grant-role alice reader"):
        store.ctl(*words.split())


@pytest.fixture(scope="module")
def browser():
    with Browser() as running:
        yield running


@pytest.fixture(scope="module", params=STORES)
def store(request, tmp_path_factory):
    with store_named(request.param, tmp_path_factory.mktemp("files")) as running:
        add_users(running)
        if request.param == "users":
            running.ctl("auth", "enable")
            running.flags = ["--user=root:secret"]
        orders = {f"shop/orders/{number:03}": json.dumps({"number": number, "total": 12345678901234567890}) for number in range(12)}
        subprocess.run([martletctl_binary(), f"--endpoints={running.endpoints}", *running.flags, "import"], check=True, timeout=60,
                       input=json.dumps({**orders, "shop/name": "Corner shop"}).encode(), stdout=subprocess.DEVNULL)
        yield running


@pytest.fixture(scope="module")
def console(store):
    with Console(f"--endpoints={store.endpoints}", "--command-timeout=60s", *store.flags) as running:
        yield running


@pytest.fixture(scope="module")
def tab(browser, console):
    """The tab that the printed address was opened in."""
    with Page(browser) as page:
        page.open(console.address)
        page.see("shop/")
        # The secret does not stay in the address.
        assert console.secret not in page.run("location.href")
        yield page
        assert page.complaints() == []


@pytest.fixture
def page(tab, console):
    tab.open(f"http://127.0.0.1:{console.port}/")
    tab.see("shop/")
    return tab


def turn_to(page: Page, title: str) -> None:
    """Opens a page by its number, and waits until the one before is gone: both may have fields of the same name."""
    page.press(str(TITLES.index(title) + 1))
    page.wait(f"document.title.startsWith({title!r})")


def show(page: Page, key: str) -> None:
    page.run(f"location.hash = {json.dumps('#/key/' + key)}")
    page.see(key, ".detail h1")


def test_the_tree(page) -> None:
    page.see("orders/")  # The only folder is open already.
    page.click(".row", "orders/")
    page.see("011")
    page.wait("document.querySelector('.folder .size').innerText.endsWith('B')", "no size appears")
    assert page.run("document.querySelector('.folder .count').innerText") == "13"
    page.click(".row", "name")
    page.see("Corner shop", ".detail")
    page.see("version", ".detail")


def test_by_keyboard_alone(page) -> None:
    page.run("document.querySelector('.tree [tabindex=\"0\"]').focus()")
    for key in ("ArrowDown", "ArrowDown", "ArrowRight", "ArrowUp", "Enter"):
        page.press(key)
    page.see("Corner shop", ".detail")
    page.press("e")
    page.wait("document.activeElement.matches('textarea')")
    page.press("Escape")
    page.wait("!document.querySelector('textarea')")
    for title in TITLES:
        turn_to(page, title)
    page.press("?")
    page.see("Keyboard", "dialog[open]")


def test_search(page) -> None:
    page.type(".search input[type=search]", "CORNER")
    page.press("Enter")
    page.see("1 key found")
    page.see("Corner shop", ".results")
    page.type(".search input[type=search]", "orders/01")
    page.press("Enter")
    page.see("2 keys found")
    page.click(".results a", "shop/orders/010")
    page.see("shop/orders/010", ".detail h1")


def test_json_is_shown_unchanged_and_checked(store, page) -> None:
    show(page, "shop/orders/003")
    # A browser would round this number.
    page.see('"total": 12345678901234567890', ".value")
    page.click("button", "Hex")
    page.see("7b 22 6e 75", ".value")
    page.click("#edit")
    page.run("document.querySelector('.editor select').value = 'json'")
    page.run("document.querySelector('.editor select').onchange()")
    page.type("textarea", '{"number": 3,')
    page.click("#save")
    page.see("Invalid JSON. Nothing was saved.")
    page.type("textarea", '{"number": 33}')
    page.press("s", is_control=True)
    page.see("Saved as revision")
    assert store.ctl("get", "shop/orders/003", "--print-value-only") == '{"number": 33}\n'


def test_nobodys_change_is_overwritten(store, page) -> None:
    store.ctl("put", "shop/note", "first")
    show(page, "shop/note")
    page.click("#edit")
    page.type("textarea", "mine")
    store.ctl("put", "shop/note", "theirs")
    page.click("#save")
    page.see("Nothing was overwritten")
    page.see("- theirs")
    page.see("+ mine")
    assert store.ctl("get", "shop/note", "--print-value-only") == "theirs\n"
    page.click("button", "Overwrite")
    page.see("Saved as revision")
    assert store.ctl("get", "shop/note", "--print-value-only") == "mine\n"


def test_new_key_and_its_end(store, page) -> None:
    page.click("button", "New key")
    page.type("input[name=key]", "shop/new")
    page.type("input[name=ttl]", "500")
    page.type("textarea", "fresh")
    page.click("#save")
    page.see("left of 8 min", ".detail")
    assert store.ctl("get", "shop/new", "--print-value-only") == "fresh\n"
    page.click(".detail button", "Delete")
    page.see("Delete this key?", "dialog[open]")
    page.click("dialog button", "Delete")
    page.see("Key not found.", ".detail")
    assert store.ctl("get", "shop/new") == ""


def test_history(store, page) -> None:
    for value in ("one", "two", "three"):
        store.ctl("put", "shop/past", value)
    show(page, "shop/past")
    page.click("#history")
    page.see("- two", ".difference")
    page.see("+ three", ".difference")
    headings = page.run("document.querySelector('.history thead').innerText")
    has_users = "--user=root:secret" in store.flags
    assert ("time" in headings, "author" in headings) == (store.members[0].kind == "martlet", has_users)
    if has_users:
        page.see("root", ".history td.author")
        assert page.run("Math.abs(Date.parse(document.querySelector('.history time').dateTime) - Date.now()) < 3600_000")
    page.click(".history tbody tr:last-child input[name=from]")
    page.see("- one", ".difference")
    page.click(".history tbody tr:last-child button", "Restore")
    page.see("Restored the value from revision")
    page.see("one", ".value")
    assert store.ctl("get", "shop/past", "--print-value-only") == "one\n"
    store.ctl("del", "shop/past")
    page.press("r")
    show(page, "shop/name")
    show(page, "shop/past")
    page.see("Key not found.", ".detail")
    page.click("#history")
    page.click("button", "Find versions before a deletion")
    page.see("deleted", ".history")
    page.see("There are no older versions.", ".history")


def test_undo_of_a_deleted_folder(store, page) -> None:
    for name in ("<img src=x>", "b", "c"):
        revision = json.loads(store.ctl("put", f"shop/gone/{name}", "good", "-w", "json"))["header"]["revision"]
    store.ctl("del", "shop/gone/", "--prefix")
    page.click(".list button", "Undo")
    page.wait("document.activeElement.name === 'moment'")
    kinds = page.run("[...document.querySelectorAll('.undo option')].map((option) => option.value)")
    assert kinds == (["time", "revision"] if store.members[0].kind == "martlet" else ["revision"])
    page.run("document.querySelector('.undo select').value = 'revision'")
    page.type("input[name=folder]", "shop/gone/")
    page.type("input[name=moment]", str(revision))
    page.press("Enter")
    page.see("3 to restore, 0 to revert, 0 to delete", ".outcome")
    page.see("shop/gone/<img src=x>", ".outcome")
    store.ctl("put", "shop/gone/b", "theirs")
    page.click(".outcome button", "Apply")
    page.see("Change 3 keys?", "dialog[open]")
    page.click("dialog button", "Undo")
    page.see("Restored 2, reverted 0, deleted 0", ".outcome")
    page.see("another client changed it", ".outcome")
    page.see("gone/", ".tree")
    assert store.ctl("get", "shop/gone/", "--prefix", "--print-value-only").split() == ["good", "theirs", "good"]


def test_undo_to_a_time(store, page) -> None:
    if store.members[0].kind == "etcd":
        pytest.skip("etcd does not record times")
    store.ctl("put", "shop/timed/a", "good")
    store.ctl("put", "shop/timed/b", "good")
    time.sleep(0.01)
    moment = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
    time.sleep(0.01)
    store.ctl("del", "shop/timed/a")
    store.ctl("put", "shop/timed/b", "newer")
    page.run("location.hash = '#/keys/shop/timed/'")
    page.click(".detail a", "Undo")
    page.wait("document.activeElement.name === 'moment'")
    page.type("input[name=moment]", "soon")
    page.press("Enter")
    page.see("Invalid time", ".outcome")
    page.type("input[name=moment]", moment)
    page.press("Enter")
    page.see("1 to restore, 1 to revert", ".outcome")
    # Other settings discard the preview.
    page.click("input[name=deletedOnly]")
    page.wait("!document.querySelector('.outcome button')")
    page.click("button", "Preview")
    page.click(".outcome button", "Apply")
    page.click("dialog button", "Undo")
    page.see("Restored 1, reverted 0", ".outcome")
    assert store.ctl("get", "shop/timed/", "--prefix", "--print-value-only").split() == ["good", "newer"]


def test_text_of_users_stays_text(store, page) -> None:
    evil = "shop/<img src=x onerror=alert(1)>"
    store.ctl("put", evil, "<script>alert(1)</script>\u202egnp.exe\x1b[31m")
    store.ctl("put", "shop/\u202etxt\n", "v")
    page.press("r")
    page.click('.row[aria-label*="onerror"]')
    page.see(evil, ".detail h1")
    page.see("<script>alert(1)</script>", ".value")
    marks = page.run("[...document.querySelectorAll('.value .mark')].map((mark) => mark.innerText)")
    assert marks == ["RLO", "ESC"]
    page.see("RLO", ".tree")
    page.see("LF", ".tree")
    assert page.run("document.querySelectorAll('main img, main script').length") == 0
    store.ctl("del", "shop/<", "shop/=")


def test_watch(store, page) -> None:
    turn_to(page, "Watch")
    page.type("input[name=prefix]", "shop/live")
    page.click("button", "Stop")
    page.click("button", "Watch")
    page.see("Watching.")
    store.ctl("put", "shop/live", "now")
    store.ctl("put", "shop/other", "unseen")
    store.ctl("del", "shop/live")
    page.see("2 changes so far.")
    assert page.run("[...document.querySelectorAll('.events .kind')].map((kind) => kind.innerText)") == ["delete", "create"]
    page.see("now", ".events")
    page.click("button", "Stop")
    page.see("Stopped.")


def test_members(store, page) -> None:
    turn_to(page, "Members")
    page.see(f"{len(store.members)} member")
    page.see("leader", "tbody")
    page.wait(f"document.querySelectorAll('tbody tr').length === {len(store.members)}")
    if len(store.members) == 3:
        page.wait("document.querySelector('tbody').innerText.match(/follower/g)?.length === 2")
    # Lines appear with the second look at the members.
    page.wait("[...document.querySelectorAll('.plot path')].length === 3 * document.querySelectorAll('tbody tr').length")
    page.wait("document.querySelector('.plot path').getAttribute('d')", "no rates of writes")


def test_the_verdict(store, page) -> None:
    # The certificates of the tests are about to expire.
    count = len(store.members)
    page.see("Degraded: " if isinstance(store.members[0], TLSMember) else f"Healthy: {count} of {count} member", "#verdict")


def test_alarm(store, page) -> None:
    store.raise_alarm()
    page.see("Writes are rejected: the NOSPACE alarm is raised for m", "#verdict")
    page.click("#verdict summary")
    page.see("martletctl alarm disarm", "#verdict")
    page.click("#verdict summary")
    turn_to(page, "Members")
    page.see("NOSPACE alarm on", ".alarm")
    page.see("martletctl compact", ".alarm")
    page.click("button", "Disarm")
    page.click("dialog button", "Disarm")
    page.wait("!document.querySelector('.alarm')")
    assert store.ctl("alarm", "list") == ""


def test_leases_locks_and_elections(store, page) -> None:
    command = [etcd_program("etcdctl"), f"--endpoints={store.url}", "--dial-timeout=60s", *store.flags]
    environment = {**{k: v for k, v in os.environ.items() if not k.startswith("ETCD")}, "ETCDCTL_API": "3"}
    with contextlib.ExitStack() as stack:
        def hold(*words: str) -> None:
            process = stack.enter_context(subprocess.Popen([*command, *words], env=environment, stdout=subprocess.PIPE, text=True))
            stack.callback(process.terminate)
            process.stdout.readline()

        hold("lock", "jobs/nightly")
        hold("elect", "jobs/boss", "node-7")
        turn_to(page, "Leases")
        page.see("jobs/nightly", "table")
        page.see("held by")
        page.see("node-7", "td:nth-child(2) b")
    lease = store.ctl("lease", "grant", "600").split()[1]
    store.ctl("put", "shop/leased", "v", f"--lease={lease}")
    page.press("r")
    page.see(lease)
    page.see("shop/leased")
    page.click(f"tr:has(a[href$='shop/leased']) button", "Revoke")
    page.click("dialog button", "Revoke")
    page.see("was revoked")
    assert store.ctl("get", "shop/leased") == ""


def test_users(store, page) -> None:
    turn_to(page, "Users")
    page.see("Authentication is enabled" if "--user=root:secret" in store.flags else "Authentication is disabled")
    page.see("keys with prefix shop/")
    page.run("document.querySelector('select[name=user]').value = 'alice'")
    page.type("input[name=key]", "shop/name")
    page.press("Enter")
    page.see("can read via reader", ".answer")
    page.see("cannot write", ".answer")
    page.type("input[name=key]", "else")
    page.press("Enter")
    page.see("cannot read", ".answer")


def test_a_user_who_may_read_a_part(browser, tmp_path) -> None:
    with contextlib.ExitStack() as stack:
        store = stack.enter_context(store_named("one member", tmp_path))
        add_users(store)
        store.ctl("put", "shop/name", "Corner shop")
        store.ctl("put", "else", "secret")
        store.ctl("auth", "enable")
        store.flags = ["--user=root:secret"]
        console = stack.enter_context(Console(f"--endpoints={store.endpoints}", "--user=alice:secret", "--command-timeout=60s"))
        page = stack.enter_context(Page(browser))
        page.open(console.address)
        page.see("Only the keys that the console's user may read are shown.")
        page.type(".search input[type=search]", "e")
        page.press("Enter")
        page.see("1 key found")
        page.press("Escape")
        page.click(".row", "name")
        page.see("Corner shop", ".detail")
        page.click("#edit")
        page.type("textarea", "Alice's shop")
        page.click("#save")
        page.see("Permission denied", ".editor")
        assert store.ctl("get", "shop/name", "--print-value-only") == "Corner shop\n"
        page.click("nav a", "Watch")
        page.click("dialog button", "Leave")
        page.see("Watching.")
        store.ctl("put", "else", "hidden")
        store.ctl("put", "shop/name", "seen")
        page.see("seen", ".events")
        page.see("1 change so far")


def test_what_goes_while_somebody_looks_at_it(browser) -> None:
    with Member("martlet") as member, Page(browser) as page, \
            Console(f"--endpoints={member.endpoint}", "--command-timeout=5s") as console:
        lease = etcdctl(member, "lease", "grant", "4").stdout.split()[1]
        # The page may take longer to open than the lease lasts.
        renew = [martletctl_binary(), f"--endpoints={member.endpoint}", "lease", "keep-alive", lease]
        with subprocess.Popen(renew, env={}, stdout=subprocess.DEVNULL) as renewal:
            try:
                etcdctl(member, "put", "offer", "half price", f"--lease={lease}")
                etcdctl(member, "put", "name", "Corner shop")
                page.open(console.address)
                page.click(".row", "offer")
                page.see("left of 4 s", ".detail")
            finally:
                renewal.kill()
        page.see("Key not found.", ".detail")
        page.wait("!document.querySelector('.tree').innerText.includes('offer')")

        # The member goes while somebody writes. The text is still there when it is back.
        page.click(".row", "name")
        page.click("#edit")
        page.type("textarea", "New shop")
        member.stop()
        page.click("#save")
        page.wait("document.querySelector('.editor .failure')?.innerText")
        # The client knows only why its last attempt failed: other members may respond, but have no quorum.
        page.see("No member could serve the request. The last attempt was at ", ".news")
        member.start()
        page.click("#save")
        page.see("Saved as revision")
        assert etcdctl(member, "get", "name", "--print-value-only").stdout == "New shop\n"

        turn_to(page, "Watch")
        page.see("Watching.")
        member.stop()
        member.start()
        etcdctl(member, "put", "name", "Third shop")
        page.see("Third shop", ".events")


def test_a_page_that_only_reads(browser, store) -> None:
    with Console(f"--endpoints={store.endpoints}", *store.flags, own=("--read-only",)) as console, Page(browser) as page:
        page.open(console.address)
        page.see("read-only", "header")
        page.click(".row", "name")
        page.see("Corner shop", ".detail")
        page.press("e")
        page.press("n")
        page.press("u")
        names = page.run("[...document.querySelectorAll('main button')].map((button) => button.innerText)")
        assert "History" in names and not {"Edit", "Delete", "New key", "Save", "Undo …", "Preview"} & set(names), names


def test_every_control_has_a_name(page) -> None:
    """That screen readers say."""
    show(page, "shop/name")
    for number in range(1, 6):
        page.press(str(number))
        page.wait("document.querySelector('main').innerText")
        controls = [node for node in page.call("Accessibility.getFullAXTree")["nodes"] if not node["ignored"]
                    and node["role"]["value"] in ("button", "link", "textbox", "searchbox", "combobox", "checkbox", "radio", "treeitem")]
        assert len(controls) > 5 and not [node for node in controls if not node["name"]["value"]], controls


def test_on_a_phone(browser, console, tab) -> None:
    with Page(browser, width=390, is_dark=True) as phone:
        phone.open(f"http://127.0.0.1:{console.port}/")
        phone.see("This browser is not authorized")
        token = tab.run("localStorage.getItem('martlet-console')")
        phone.run(f"localStorage.setItem('martlet-console', {json.dumps(token)})")
        phone.open(f"http://127.0.0.1:{console.port}/")
        phone.click(".row", "name")
        phone.see("Corner shop", ".detail")
        phone.click(".back")
        phone.click(".row", "orders/")
        for name in ("Watch", "Members", "Leases", "Users"):
            phone.click("nav a", name)
            phone.wait(f"document.title.startsWith({name!r})")
            assert phone.run("document.documentElement.scrollWidth <= innerWidth"), name
        assert phone.complaints() == []


def test_snapshot(console, page, tmp_path) -> None:
    page.browser.call("Browser.setDownloadBehavior", behavior="allow", browserContextId=page.context, downloadPath=str(tmp_path),
                      eventsEnabled=True)
    turn_to(page, "Members")
    page.wait("document.querySelector('.plot')")  # It moves the button.
    page.click("#snapshot")
    begun = page.browser.wait_event("Browser.downloadWillBegin", lambda event: f":{console.port}/" in event["url"])
    page.browser.wait_event("Browser.downloadProgress",
                            lambda event: event["guid"] == begun["guid"] and event["state"] == "completed")
    file, = tmp_path.iterdir()
    content = file.read_bytes()
    assert hashlib.sha256(content[:-32]).digest() == content[-32:]
