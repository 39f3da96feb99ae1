"""Lets one blocking test drive either client, and intercepts the responses that a client gets."""

import asyncio
import contextlib
import inspect
import threading

from processes import PATIENCE

import trilog
from trilog._requests import Attempts


class Blocking:
    """Runs the calls of an asynchronous object in the event loop of another thread."""

    def __init__(self, target, loop):
        self._target, self._loop = target, loop

    def __getattr__(self, name):
        value = getattr(self._target, name)
        if not inspect.ismethod(value):
            return self._wrap(value)
        return lambda *words, **options: self._call(lambda: value(*words, **options))

    def _wrap(self, value):
        is_async = type(value).__name__.startswith("Async")
        return Blocking(value, self._loop) if is_async else value

    def _call(self, function):
        async def call():
            result = function()
            return await result if inspect.isawaitable(result) else result

        return self._wrap(asyncio.run_coroutine_threadsafe(call(), self._loop).result(PATIENCE))

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return self._call(self._target.__anext__)
        except StopAsyncIteration:
            raise StopIteration from None

    def __enter__(self):
        return self._call(self._target.__aenter__)

    def __exit__(self, *exception):
        self._call(lambda: self._target.__aexit__(*exception))


@contextlib.contextmanager
def client_in(form, address, **options):
    if form == "blocking":
        with trilog.Client(address, **options) as client:
            yield client
        return
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    try:
        with Blocking(trilog.AsyncClient(address, **options), loop) as client:
            yield client
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def after_responses(monkeypatch, action):
    """Calls `action` with each answered request. If it returns true, the response is lost."""
    original = Attempts.after_response

    def after_response(attempts, *response):
        if action(attempts._request):
            return attempts.after_error(ConnectionError("the response was lost"))
        return original(attempts, *response)

    monkeypatch.setattr(Attempts, "after_response", after_response)


def lose_first_response(monkeypatch, method):
    lost = []

    def lose(request):
        if is_first := request.method == method and not lost:
            lost.append(request)
        return is_first

    after_responses(monkeypatch, lose)
    return lost
