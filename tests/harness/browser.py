"""Headless Chromium, driven through Selenium, for the web console."""
import os
import shutil

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from harness import machine
from harness.zkserver import WAIT_S, eventually

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server", "--lang=en-US",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]

# Waits in the page, which costs far less CPU time than polling it through the driver.
WAIT = """
const [selector, text, wanted, timeout, done] = arguments;
const label = (e) => `${e.textContent} ${e.getAttribute("aria-label") ?? ""}`.replaceAll("\\u00a0", " ");
const end = Date.now() + timeout;
(function check() {
    const found = [...document.querySelectorAll(selector)].find((e) => label(e).includes(text));
    if (Boolean(found) === wanted) done(found ?? true);
    else if (Date.now() > end) done(null);
    else setTimeout(check, 40);
})();
"""

FOCUS = """
const [selector, text] = arguments;
const e = document.activeElement;
return e.matches(selector) && `${e.textContent} ${e.getAttribute("aria-label") ?? ""}`.includes(text) ? e : null;
"""


def program(name):
    path = shutil.which(name)
    assert path, f"{name} is not on PATH; run scripts/deps test"
    return path


class Browser:
    """Elements are named by a CSS selector, and by a part of their text or their aria-label."""

    def __init__(self, downloads=None, flags=()):
        options = webdriver.ChromeOptions()
        options.binary_location = program("chromium")
        # Chromium's sandbox refuses root, and needs user namespaces. The browser loads only the tests' own pages.
        has_sandbox = os.geteuid() != 0 and not machine.USER_NAMESPACES.missing()
        for flag in [*FLAGS, *flags, *([] if has_sandbox else ["--no-sandbox"])]:
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        options.set_capability("unhandledPromptBehavior", "ignore")
        if downloads:
            options.add_experimental_option("prefs", {"download.default_directory": str(downloads)})
        # With the driver's path, Selenium downloads nothing.
        self.driver = webdriver.Chrome(service=Service(program("chromedriver")), options=options)
        self.driver.set_script_timeout(2 * WAIT_S)
        self.resize(1280, 800)
        self.emulate()

    def resize(self, width, height, scale=1):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": height, "deviceScaleFactor": scale, "mobile": False})

    def emulate(self, theme="light"):
        """Sets the system's theme. Animations are off, since a spinner costs CPU time."""
        features = {"prefers-color-scheme": theme, "prefers-reduced-motion": "reduce"}
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia",
                                    {"features": [{"name": k, "value": v} for k, v in features.items()]})

    def open(self, url):
        self.driver.get(url)

    def visit(self, path):
        """Shows another view of the open console without loading the page again, as the Back button does."""
        self.run("history.pushState(null, '', arguments[0]); dispatchEvent(new PopStateEvent('popstate'))", path)

    def run(self, script, *args):
        return self.driver.execute_script(script, *args)

    def find(self, selector, text=""):
        """Waits for the element."""
        found = self.driver.execute_async_script(WAIT, selector, text, True, WAIT_S * 1000)
        assert found, \
            f"no {selector!r} with {text!r} at {self.driver.current_url}:\n{self.text()[:3000]}\n{self.errors()}"
        return found

    def gone(self, selector, text=""):
        """Waits until there is no such element."""
        assert self.driver.execute_async_script(WAIT, selector, text, False, WAIT_S * 1000), \
            f"{selector!r} with {text!r} remains at {self.driver.current_url}:\n{self.text()[:3000]}"

    def all(self, selector):
        return self.driver.find_elements(By.CSS_SELECTOR, selector)

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].map((e) => e.textContent)", selector)

    def text(self):
        return self.run("return document.body.innerText")

    def click(self, selector, text=""):
        self.find(selector, text).click()

    def click_to_reload(self, selector, text=""):
        """Waits for the new document without a script: the driver can abort one that runs during a navigation."""
        def document():
            return self.driver.execute_cdp_cmd("Page.getFrameTree", {})["frameTree"]["frame"]["loaderId"]

        before = document()
        self.click(selector, text)
        eventually(lambda: document() != before, what="a new document")

    def press(self, *keys):
        """Types into the element that has the focus."""
        ActionChains(self.driver, duration=0).send_keys(*keys).perform()

    def control(self, key):
        ActionChains(self.driver, duration=0).key_down(Keys.CONTROL).send_keys(key).key_up(Keys.CONTROL).perform()

    def click_at(self, element, count):
        """Clicks as the `count`th click of a series does: 2 is the second half of a double click."""
        box = self.run("return arguments[0].getBoundingClientRect().toJSON()", element)
        for kind in ("mousePressed", "mouseReleased"):
            self.driver.execute_cdp_cmd("Input.dispatchMouseEvent", {
                "type": kind, "button": "left", "clickCount": count, "x": box["x"] + 5, "y": box["y"] + 5})

    def replace_text(self, text):
        """Selects all text in the element that has the focus, and types over it."""
        self.control("a")
        self.driver.execute_cdp_cmd("Input.insertText", {"text": text})

    def tab_to(self, selector, text=""):
        """Presses Tab until the element has the focus."""
        self.find(selector, text)
        for _ in range(60):
            if found := self.run(FOCUS, selector, text):
                return found
            self.press(Keys.TAB)
        raise AssertionError(f"Tab does not reach {selector!r} with {text!r} at {self.driver.current_url}")

    def errors(self):
        """The errors and warnings in the browser's console since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] in ("SEVERE", "WARNING")]

    def close(self):
        self.driver.quit()

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.close()
