"""The console in a browser: Kubernetes' values, the actions on a folder, and the protection of an edit."""

import json

import pytest
from browser import Browser, Page
from console import Console, base64_of
from harness import Member
from support.kubernetes_objects import POD, descriptor_set, import_file, objects, with_image
from support.unlinted import Store

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    with Member("martlet") as member:
        yield Store(member, tmp_path_factory.mktemp("console"))


@pytest.fixture(scope="module")
def console(store):
    with Console(f"--endpoints={store.member.endpoint}", "--command-timeout=60s",
                 own=("--proto", descriptor_set(store.folder))) as running:
        yield running


@pytest.fixture(scope="module")
def page(console):
    with Browser() as browser, Page(browser) as page:
        page.open(console.address)
        page.see("No keys.")
        yield page
        assert page.complaints() == []


def visit(page: Page, console: Console, place: str) -> None:
    page.open(f"http://127.0.0.1:{console.port}/#/{place}")
    page.wait("document.querySelector('.detail .actions') && document.querySelector('.row')")


def copied(page: Page) -> str:
    page.browser.call("Browser.grantPermissions", permissions=["clipboardReadWrite", "clipboardSanitizedWrite"],
                      browserContextId=page.context)
    page.call("Emulation.setFocusEmulationEnabled", enabled=True)
    page.run("document.querySelector('#notices').replaceChildren()")
    page.click("#copy")
    page.see("Copied", "#notices")
    return page.run("navigator.clipboard.readText()")


@pytest.mark.exhaustive
def test_a_kubernetes_object(store, console, page) -> None:
    def write(image: str) -> None:
        store("import", stdin=import_file({POD: with_image(objects()[POD], image)}))
    write("shop:1")
    write("shop:2")
    visit(page, console, f"key/{POD}")
    page.see("image: shop:2", ".value")
    assert page.run("document.querySelector('#edit').disabled")
    assert copied(page) + "\n" == store("get", POD, "--print-value-only", "--proto", "all.pb")
    page.click("#history")
    page.see("shop:1", ".difference")
    assert page.run("[...document.querySelectorAll('.removed, .added')].map((row) => row.innerText.replace(/ +/g, ' '))") == [
        "- image: shop:1", "+ image: shop:2"]

    # The chosen format and the history survive a change.
    page.click("button", "Hex")
    page.see("6b 38 73 00", ".value")
    write("shop:3")
    page.wait("document.querySelectorAll('.history tbody tr').length === 3")
    page.see("6b 38 73 00", ".value")
    page.click("button", "Decoded")
    page.see("image: shop:3", ".value")

    page.type(".search input[type=search]", "image: shop")
    page.press("Enter")
    page.see("image: shop:3", ".results")


def test_an_encrypted_value(store, console, page) -> None:
    store("import", stdin=import_file({"secret": b"k8s:enc:aesgcm:v1:<b>key1:\xff"}))
    visit(page, console, "key/secret")
    page.see("encrypted by the Kubernetes API server", ".value")
    page.see("key: <b>key1", ".value")


def test_following_keeps_an_edit(store, console, page) -> None:
    store("put", "note", '{"a":1}')
    visit(page, console, "key/note")
    assert copied(page) == '{"a":1}'
    store("put", "note", "second")
    page.see("second", ".value")
    page.click("#follow")
    store("put", "note", "third")
    page.see("The key has changed", ".news")
    page.see("second", ".value")
    page.click("#follow")
    page.see("third", ".value")

    page.click("#edit")
    page.type("textarea", "mine")
    store("del", "note")
    page.see("The key has been deleted. Your edit is kept", ".news")
    page.wait("!document.querySelector('.row[aria-label=note]')")
    page.run("setTimeout(() => location.reload(), 100)")
    page.browser.wait_event("Page.javascriptDialogOpening", lambda event: event["type"] == "beforeunload")
    page.call("Page.handleJavaScriptDialog", accept=False)
    page.click("nav a", "Members")
    page.see("Leave without saving?", "dialog[open]")
    page.click("dialog button", "Cancel")
    page.wait("location.hash === '#/key/note'")
    assert page.run("document.querySelector('textarea').value") == "mine"
    page.click(".editor button", "Cancel")
    page.click("dialog button", "Leave")
    page.see("Key not found.", ".detail")
    store("put", "note", "again")
    page.see("again", ".value")


def test_following_updates_the_tree(store, console, page) -> None:
    def see_sizes(*sizes: str) -> None:
        for name, size in zip(("sizes/", "grows", "stays"), sizes, strict=True):
            page.wait(f"document.querySelector('.row[aria-label=\"{name}\"] .size').innerText === '{size}'")

    store("import", stdin=import_file({"sizes/grows": b"1", "sizes/stays": b"1"}))
    visit(page, console, "key/sizes/grows")
    see_sizes("24 B", "12 B", "12 B")
    store("put", "sizes/grows", "12345", "--lease", store("lease", "grant", "3600").split()[1])
    see_sizes("28 B", "16 B", "12 B")
    page.see("lease", ".row[aria-label=grows]")


def test_export_and_delete_a_folder(store, console, page, tmp_path) -> None:
    store("import", stdin=import_file({"old/a": b"\xff", "old/b/c": b"text", "older": b"stays"}))
    store("put", "old/leased", "x", "--lease", store("lease", "grant", "3600").split()[1])
    visit(page, console, "keys/old/")
    page.browser.call("Browser.setDownloadBehavior", behavior="allow", browserContextId=page.context, downloadPath=str(tmp_path),
                      eventsEnabled=True)
    page.click(".detail button", "Export")
    page.browser.wait_event("Browser.downloadProgress", lambda event: event["state"] == "completed")
    assert (tmp_path / "old.json").read_text() == store("export", "old/")

    page.click(".detail button", "Delete")
    page.see("3 keys with the prefix old/", "dialog[open]")
    store("put", "old/new", "unseen")
    page.click("dialog button", "Delete 3 keys")
    page.see("Nothing was deleted.")
    revision = store.revision()
    page.click(".detail button", "Delete")
    page.click("dialog button", "Delete 4 keys")
    page.see(f"Deleted 4 keys. To restore the folder, undo to revision {revision}.", ".detail")
    assert "Nothing was deleted." not in page.text()
    page.wait("!document.querySelector('.tree').innerText.includes('old/')")
    assert store.all("old") == {"older": "stays"}


def test_folders_that_may_not_be_deleted(store) -> None:
    for own, prefix, status in (((), "", 400), (("--read-only",), "a/", 403)):
        with Console(f"--endpoints={store.member.endpoint}", own=own) as console:
            assert console.let_in().call("deleteFolder", prefix=base64_of(prefix), revision=1)[0] == status
            assert console.ask("GET", "/export?guess")[0] == 401


def test_long_names_and_versions(store, console, page) -> None:
    key = "a-long-name-" * 10 + "56vg6"
    store("put", key, "x")
    visit(page, console, f"key/{key}")
    assert page.wait(f"""(() => {{
        const name = document.querySelector('.shortened[title={json.dumps(key)}]');
        const [head, tail] = name.children;
        return head.scrollWidth > head.clientWidth && tail.getBoundingClientRect().right <= name.getBoundingClientRect().right + 1
            && tail.innerText;
    }})()""").endswith("56vg6")
    version = page.run("document.querySelector('#version').innerText")
    assert version and version in store("version")
    page.click("nav a", "Members")
    page.see(f"Martlet {version}", "tbody")


def test_long_names_that_differ_in_the_middle(store, console, page) -> None:
    names = [f"{'deployment-' * 8}{word}{'-replica' * 8}" for word in ("east", "west")]
    store("import", stdin=import_file({f"alike/{name}": b"1" for name in names}))
    visit(page, console, f"key/alike/{names[0]}")
    for name, word in zip(names, ("east", "west")):
        page.wait(f"""(() => {{
            const name = document.querySelector('.shortened[title="{name}"]');
            return name.querySelector('.tail').innerText.includes('{word}') && name.scrollWidth <= name.clientWidth + 1;
        }})()""")


@pytest.mark.exhaustive
def test_only_a_writable_folder_offers_delete(page, tmp_path) -> None:
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        store = Store(member, tmp_path)
        for words in ("put open/key 1", "put shut/key 1", "user add root:secret", "user grant-role root root",
                      "user add alice:secret", "role add staff", "role grant-permission staff read a z",
                      "role grant-permission staff write open/ open/m", "role grant-permission staff write open/m open0",
                      "role grant-permission staff write shut/ shut/m", "user grant-role alice staff", "auth enable"):
            store(*words.split())
        with Console(f"--endpoints={member.endpoint}", "--command-timeout=60s", "--user=alice:secret") as console, \
                Page(page.browser) as tab:
            tab.open(console.address)
            tab.wait("document.title.startsWith('Keys')")
            deletion = "[...document.querySelectorAll('.detail button')].find((one) => one.textContent.startsWith('Delete'))"
            for folder, check in (("open/", f"{deletion}.checkVisibility()"), ("shut/", f"!{deletion}")):
                tab.run(f"location.hash = '#/keys/{folder}'")
                tab.see(folder, ".detail h1")
                tab.wait(check)


def test_the_editor_asks_before_it_drops_a_change_or_breaks_a_document(store, console, page) -> None:
    store("put", "app.yaml", "port: 80")
    visit(page, console, "key/app.yaml")
    page.click("#edit")
    page.type("textarea", "port: [81")
    page.press("Escape")
    page.see("Leave without saving?", "dialog[open]")
    page.click("dialog button", "Cancel")
    page.click("#save")
    page.see("The value was valid YAML, but the new one is not: line", "dialog[open]")
    page.click("dialog button", "Cancel")
    page.see("Nothing was saved.", ".editor")
    assert store.all("app.yaml") == {"app.yaml": "port: 80"}
    page.click("#save")
    page.click("dialog button", "Save anyway")
    page.see("Saved as revision")
    assert store.all("app.yaml") == {"app.yaml": "port: [81"}
