"""Sends requests through either transport in the background."""

import asyncio
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

from processes import PATIENCE

import trilog
from trilog._requests import Request

READ = Request("GET", "/topics")


class Sender(contextlib.ExitStack):
    def __init__(self, kind, addresses, **options):
        super().__init__()
        client = trilog.Client if kind == "blocking" else trilog.AsyncClient
        self.transport = client(addresses, **options)._transport
        self.silence = self.transport._servers.witnesses.silence
        if kind == "blocking":
            threads = ThreadPoolExecutor(16)
            self.callback(threads.shutdown, wait=False)
            self._submit = threads.submit
        else:
            loop = self.enter_context(contextlib.closing(asyncio.new_event_loop()))
            (thread := threading.Thread(target=loop.run_forever, daemon=True)).start()
            self.callback(thread.join)
            self.callback(loop.call_soon_threadsafe, loop.stop)
            self._submit = lambda call, *all: asyncio.run_coroutine_threadsafe(call(*all), loop)
        self.callback(self.close_transport)

    def close_transport(self):
        self._submit(self.transport.close).result(PATIENCE)

    def start(self, request=READ):
        return self._submit(self.transport.send, request)

    def send(self, request=READ):
        return self.start(request).result(PATIENCE)
