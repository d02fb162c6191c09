"""Drives a real Chromium through DevTools to open, read, click and screenshot pages."""

import asyncio
import base64
import fcntl
import itertools
import json
import os
import re
import shutil
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import aiohttp

from tests.images.packing import run
from tests.needs import run_tool

#: Disable background network requests, and leave no files outside the profile directory.
_OPTIONS = (
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update", "--disable-dev-shm-usage",
    "--remote-debugging-port=0",
)  # fmt: skip
_ENDPOINT = re.compile(rb"DevTools listening on (ws://\S+)")
_PACKAGES = Path(__file__).parents[2] / ".cache" / "packages"
_START_S, _ANSWER_S, _UNTIL_S = 30.0, 20.0, 10.0


def program() -> str | None:
    if shutil.which("chromium") is None:
        run_tool("chromium.sh")
    return shutil.which("chromium")


def node_modules(name: str, package: str) -> Path:
    """Install a package of npm in the cache, and return the directory of its modules."""
    directory = _PACKAGES / name
    directory.mkdir(parents=True, exist_ok=True)
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "package-lock.json").exists():
            run(
                "npm",
                "install",
                "--prefix",
                str(directory),
                "--ignore-scripts",
                "--no-audit",
                package,
            )
    return directory / "node_modules"


class Tab:
    """One browser page. Its console errors are collected in `complaints`."""

    def __init__(self, socket: aiohttp.ClientWebSocketResponse, session_id: str = "") -> None:
        self._socket = socket
        self._session_id = session_id
        self._numbers = itertools.count(1)
        self._answers: dict[int, asyncio.Future[Any]] = {}
        self.complaints: list[str] = []

    async def listen(self) -> None:
        async for message in self._socket:
            told = message.json()
            if "id" in told:
                answer = self._answers.pop(told["id"])
                if not answer.done():  # the caller may have stopped waiting
                    answer.set_result(told)
            elif told["method"] == "Runtime.exceptionThrown":
                thrown = told["params"]["exceptionDetails"]
                self.complaints.append(thrown.get("exception", thrown).get("description", ""))
            elif told["method"] == "Log.entryAdded":
                self.complaints.append(told["params"]["entry"]["text"])

    async def tell(self, method: str, **params: Any) -> Any:
        number = next(self._numbers)
        answer = self._answers[number] = asyncio.get_running_loop().create_future()
        told = {"id": number, "method": method, "params": params}
        if self._session_id:
            told["sessionId"] = self._session_id
        await self._socket.send_json(told)
        result = await asyncio.wait_for(answer, _ANSWER_S)
        assert "error" not in result, (method, result["error"])
        return result["result"]

    async def attach(self) -> str:
        """Attach to a new page, which receives all later commands. Return its session."""
        target = await self.tell("Target.createTarget", url="about:blank")
        found = await self.tell("Target.attachToTarget", targetId=target["targetId"], flatten=True)
        self._session_id = found["sessionId"]
        for domain in ("Page", "Runtime", "Log"):
            await self.tell(f"{domain}.enable")
        return self._session_id

    async def select(self, session_id: str) -> None:
        """Return to a page that `attach` has opened."""
        self._session_id = session_id
        await self.tell("Page.bringToFront")

    async def open(self, url: str) -> None:
        await self.tell("Page.navigate", url=url)

    async def value(self, expression: str) -> Any:
        """Evaluate a JavaScript expression, and await the result if it is a promise."""
        found = await self.tell(
            "Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True
        )
        assert "exceptionDetails" not in found, found
        return found["result"].get("value")

    async def until(self, expression: str, within_s: float = _UNTIL_S) -> Any:
        """Wait until the expression is truthy, and return its value."""
        async with asyncio.timeout(within_s):
            while True:
                with suppress(AssertionError):  # the page may be navigating
                    if found := await self.value(expression):
                        return found
                await asyncio.sleep(0.05)

    async def press(self, key: str) -> None:
        for kind in ("rawKeyDown", "keyUp"):
            await self.tell("Input.dispatchKeyEvent", type=kind, key=key, code=key)

    async def click(self, text: str, within: str = "body", within_s: float = _UNTIL_S) -> None:
        """Wait for a visible button or link with this text, and activate it with the keyboard."""
        controls = f"[...document.querySelectorAll('{within} :is(a, button)')]"
        names = "[each.textContent, each.ariaLabel]"
        is_meant = f"each.checkVisibility() && {names}.includes({json.dumps(text)})"
        focused = "(each.focus(), each == document.activeElement)"
        try:
            await self.until(f"{controls}.some((each) => {is_meant} && {focused})", within_s)
        except TimeoutError:
            page = await self.value("document.body.innerText")
            raise AssertionError(f"{within} has no control {text!r}:\n{page}") from None
        await self.enter()

    async def enter(self, *, has_shift: bool = False) -> None:
        keys = {"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13}
        keys["modifiers"] = 8 if has_shift else 0
        await self.tell("Input.dispatchKeyEvent", type="keyDown", text="\r", **keys)
        await self.tell("Input.dispatchKeyEvent", type="keyUp", **keys)

    async def drag(self, selector: str, start: float, end: float) -> None:
        """Drag the mouse across an element, between these fractions of its width."""
        element = f"document.querySelector({json.dumps(selector)})"
        box = await self.value(
            f"({element}.scrollIntoView(), {element}.getBoundingClientRect().toJSON())"
        )
        for kind, share in (("Pressed", start), ("Moved", end), ("Released", end)):
            place = {"x": box["x"] + share * box["width"], "y": box["y"] + box["height"] / 2}
            await self.tell("Input.dispatchMouseEvent", type=f"mouse{kind}", button="left", **place)

    async def type(self, selector: str, text: str) -> None:
        """Replace the value of an input."""
        field = f"document.querySelector({json.dumps(selector)})"
        await self.until(f"({field}.focus(), {field}.select(), true)")
        await self.tell("Input.insertText", text=text)

    async def choose(self, selector: str, text: str) -> None:
        """Select an option by typing the start of its text."""
        field = f"document.querySelector({json.dumps(selector)})"
        has_option = (
            f"[...{field}.options].some((each) => each.text.startsWith({json.dumps(text)}))"
        )
        await self.until(f"{has_option} && ({field}.focus(), true)")
        await self.keys(text)

    async def keys(self, text: str) -> None:
        for each in text:
            await self.tell("Input.dispatchKeyEvent", type="keyDown", text=each, key=each)
            await self.tell("Input.dispatchKeyEvent", type="keyUp", key=each)

    async def violations(self) -> list[str]:
        """Return the serious and critical findings of axe-core."""
        if not await self.value("'axe' in window"):
            source = node_modules("axe", "axe-core@4") / "axe-core" / "axe.min.js"
            await self.value(f"{source.read_text()}; true")
        found = await self.value("axe.run({ preload: false }).then((all) => all.violations)")
        serious = (each for each in found if each["impact"] in ("serious", "critical"))
        return [f"{each['id']}: {node['html']}" for each in serious for node in each["nodes"]]

    async def shows(self, selector: str, *texts: str, within_s: float = _UNTIL_S) -> str:
        """Wait until the visible text of an element contains all texts, and return it."""
        shown = f"(document.querySelector({json.dumps(selector)})?.innerText ?? '')"
        try:
            await self.until(
                f"{json.dumps(texts)}.every((each) => {shown}.includes(each))", within_s
            )
        except TimeoutError:
            page = await self.value("document.body.innerText")
            raise AssertionError(f"{selector} lacks one of {texts}:\n{page}") from None
        return await self.value(shown)

    async def resize(self, width: int, height: int, *, is_phone: bool = False) -> None:
        await self.tell(
            "Emulation.setDeviceMetricsOverride",
            width=width, height=height, deviceScaleFactor=2 if is_phone else 1, mobile=is_phone,
        )  # fmt: skip
        await self.tell("Emulation.setTouchEmulationEnabled", enabled=is_phone)

    async def color_scheme(self, name: str) -> None:
        features = [{"name": "prefers-color-scheme", "value": name}]
        await self.tell("Emulation.setEmulatedMedia", features=features)

    async def photograph(self, file: Path, *, whole: bool = False) -> None:
        found = await self.tell("Page.captureScreenshot", captureBeyondViewport=whole)
        file.write_bytes(base64.b64decode(found["data"]))


@asynccontextmanager
async def chromium(folder: Path) -> AsyncIterator[Tab]:
    """Run Chromium with a private profile in `folder`, and yield a tab."""
    found = program()
    assert found is not None
    # Chromium needs this flag to start as root. Real users do not run it as root.
    rootly = ("--no-sandbox",) if os.geteuid() == 0 else ()
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-P", str(Path(__file__).with_name("without_netlink.py")),
        found, *_OPTIONS, *rootly, f"--user-data-dir={folder}", "about:blank",
        stderr=asyncio.subprocess.PIPE, env={**os.environ, "HOME": str(folder)},
    )  # fmt: skip
    try:
        assert process.stderr is not None
        async with asyncio.timeout(_START_S):
            while not (endpoint := _ENDPOINT.search(await process.stderr.readline())):
                pass
        async with (
            aiohttp.ClientSession() as session,
            session.ws_connect(endpoint[1].decode(), max_msg_size=0) as socket,
        ):
            tab = Tab(socket)
            listening = asyncio.create_task(tab.listen())
            await tab.attach()
            yield tab
            listening.cancel()
    finally:
        with suppress(ProcessLookupError):
            process.terminate()
        await process.communicate()
