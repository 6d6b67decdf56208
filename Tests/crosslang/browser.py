"""Debian's chromium without a window, driven as its developer tools do: real clicks and keys, and what the page then
shows."""

import base64
import contextlib
import fcntl
import json
import os
import select
import shutil
import subprocess
import tempfile
import time

SECONDS_MAX = 30
# Keys that are no text, with their codes.
KEYS = {"Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40, "Delete": 46,
        "Home": 36, "End": 35}


class Browser:
    """One process, which the pages of a test module share."""

    def __init__(self, *flags: str):
        self.folder = tempfile.mkdtemp(prefix="martlet-browser-")
        commands, self.output = os.pipe()
        self.input, answers = os.pipe()
        # It reads commands from descriptor 3 and writes answers to 4, which neither of these may be before.
        to_browser, from_browser = (fcntl.fcntl(end, fcntl.F_DUPFD_CLOEXEC, 10) for end in (commands, answers))
        # The browser's own sandbox needs rights that containers lack.
        self.process = subprocess.Popen(
            ["bash", "-c", f'exec "$@" 3<&{to_browser} 4>&{from_browser}', "bash", "chromium", "--headless=new",
             "--remote-debugging-pipe", f"--user-data-dir={self.folder}", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
             "--no-first-run", "--hide-scrollbars", "--disable-background-networking", "--disable-component-update",
             *flags, "about:blank"],
            pass_fds=(to_browser, from_browser), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL, env={**os.environ, "HOME": self.folder})
        for end in (commands, answers, to_browser, from_browser):
            os.close(end)
        self.buffer = b""
        self.number = 0
        self.events: list[dict] = []

    def receive(self, seconds: float) -> dict:
        deadline = time.monotonic() + seconds
        while b"\0" not in self.buffer:
            ready, _, _ = select.select([self.input], [], [], max(0, deadline - time.monotonic()))
            assert ready, "the browser does not answer"
            piece = os.read(self.input, 1 << 20)
            assert piece, "the browser has ended"
            self.buffer += piece
        message, _, self.buffer = self.buffer.partition(b"\0")
        return json.loads(message)

    def call(self, method: str, session: str | None = None, **parameters) -> dict:
        self.number += 1
        message = {"id": self.number, "method": method, "params": parameters}
        if session:
            message["sessionId"] = session
        os.write(self.output, json.dumps(message).encode() + b"\0")
        while True:
            answer = self.receive(SECONDS_MAX + 10)
            if answer.get("id") == self.number:
                assert "error" not in answer, (method, answer["error"])
                return answer["result"]
            self.events.append(answer)

    def wait_event(self, method: str, is_wanted) -> dict:
        """The next event of this name with parameters as wanted, or one that has come already."""
        while True:
            for event in self.events:
                if event.get("method") == method and is_wanted(event["params"]):
                    return event["params"]
            self.events.append(self.receive(SECONDS_MAX))

    def close(self) -> None:
        with contextlib.suppress(AssertionError, OSError):
            self.call("Browser.close")
        try:
            self.process.wait(SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        os.close(self.output)
        os.close(self.input)
        shutil.rmtree(self.folder, ignore_errors=True)

    def __enter__(self) -> "Browser":
        return self

    def __exit__(self, *_) -> None:
        self.close()


class Page:
    """A tab with storage of its own, as in another browser."""

    def __init__(self, browser: Browser, width: int = 1280, height: int = 800, is_dark: bool = False):
        self.browser = browser
        self.context = browser.call("Target.createBrowserContext")["browserContextId"]
        self.target = browser.call("Target.createTarget", url="about:blank", browserContextId=self.context)["targetId"]
        self.session = browser.call("Target.attachToTarget", targetId=self.target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log"):
            self.call(f"{domain}.enable")
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width < 600)
        scheme = "dark" if is_dark else "light"
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        # On a slow machine, the page would give up measuring sizes.
        self.call("Page.addScriptToEvaluateOnNewDocument", source="AbortSignal.timeout = () => new AbortController().signal")

    def call(self, method: str, **parameters) -> dict:
        return self.browser.call(method, self.session, **parameters)

    def open(self, address: str) -> None:
        # A new page even if only the part behind the # is another.
        self.call("Page.navigate", url="about:blank")
        self.call("Page.navigate", url=address)

    def run(self, script: str):
        """The value of an expression; waits for it if it is a promise."""
        done = self.call("Runtime.evaluate", expression=script, awaitPromise=True, returnByValue=True, userGesture=True)
        assert "exceptionDetails" not in done, (script, done["exceptionDetails"])
        return done["result"].get("value")

    def wait(self, script: str, why: str = ""):
        """The first value of an expression that is not false; asks whenever the page has drawn something."""
        value = self.run(f"""new Promise((resolve) => {{
            const end = Date.now() + {SECONDS_MAX * 1000};
            const look = () => {{
              let value;
              try {{ value = {script}; }} catch (error) {{ value = false; }}
              if (value || Date.now() > end) resolve(value instanceof Node || value || null);
              else setTimeout(look, 5);
            }};
            look();
          }})""")
        assert value, f"{why or script}\n{self.text()}\n{self.complaints()}"
        return value

    def text(self) -> str:
        return self.run("document.body.innerText")

    def see(self, text: str, place: str = "body") -> None:
        """Waits until a text is on the page."""
        self.wait(f"document.querySelector({json.dumps(place)}).innerText.includes({json.dumps(text)})",
                  f"{text!r} does not appear")

    def element(self, selector: str, text: str | None = None) -> str:
        """An expression for the first visible element that a selector finds and that has a text."""
        condition = f" && element.innerText.includes({json.dumps(text)})" if text is not None else ""
        return (f"[...document.querySelectorAll({json.dumps(selector)})].find((element) => "
                f"element.checkVisibility(){condition})")

    def click(self, selector: str, text: str | None = None) -> None:
        """With the mouse, in the middle of what is there. The page may move or replace it before the button is released;
        such a click is withheld from the page and repeated."""
        deadline = time.monotonic() + SECONDS_MAX
        while not self._try_click(selector, text):
            assert time.monotonic() < deadline, f"every click misses {selector} with {text!r}\n{self.text()}"

    def _try_click(self, selector: str, text: str | None) -> bool:
        x, y = self.wait(f"""(() => {{
            const element = {self.element(selector, text)};
            if (!element || element.disabled) return false;
            element.scrollIntoView({{ block: "nearest" }});
            const box = element.getBoundingClientRect();
            const [x, y] = [box.x + box.width / 2, box.y + box.height / 2];
            const top = document.elementFromPoint(x, y);
            if (!element.contains(top) && !top?.contains(element)) return false;
            const attempt = window.clickAttempt = {{ isHit: false, listening: new AbortController() }};
            window.addEventListener("click", (event) => {{
              if (!event.isTrusted || attempt.isHit) return;
              attempt.isHit = event.target === top || Boolean({self.element(selector, text)}?.contains(event.target));
              if (attempt.isHit) return;
              event.preventDefault();
              event.stopImmediatePropagation();
            }}, {{ capture: true, signal: attempt.listening.signal }});
            return [x, y];
          }})()""", f"no {selector} with {text!r} can be clicked")
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
        return self.run("clickAttempt.listening.abort(); clickAttempt.isHit")

    def press(self, key: str, is_control: bool = False) -> None:
        options = {"key": key, "windowsVirtualKeyCode": KEYS.get(key, ord(key.upper()[0])), "modifiers": 2 if is_control else 0}
        if key == "Enter":
            options["text"] = "\r"
        elif len(key) == 1 and not is_control:
            options["text"] = key
        self.call("Input.dispatchKeyEvent", type="keyDown", **options)
        self.call("Input.dispatchKeyEvent", type="keyUp", **{name: options[name] for name in ("key", "windowsVirtualKeyCode")})

    def type(self, selector: str, text: str) -> None:
        """Clicks into a field and replaces what is in it."""
        self.click(selector)
        self.run(f"{self.element(selector)}.select()")
        if text:
            self.call("Input.insertText", text=text)
        else:
            self.press("Delete")

    def complaints(self) -> list[str]:
        """What the browser found wrong with the page: errors of scripts, and what the policy has forbidden."""
        found = []
        for event in self.browser.events:
            if event.get("sessionId") != self.session:
                continue
            if event["method"] == "Runtime.exceptionThrown":
                found.append(json.dumps(event["params"]["exceptionDetails"]))
            if event["method"] == "Log.entryAdded" and event["params"]["entry"]["source"] != "network":
                found.append(event["params"]["entry"]["text"])
        return found

    def picture(self, path: str) -> None:
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot", format="png")["data"]))

    def close(self) -> None:
        self.browser.call("Target.disposeBrowserContext", browserContextId=self.context)

    def __enter__(self) -> "Page":
        return self

    def __exit__(self, *_) -> None:
        self.close()
