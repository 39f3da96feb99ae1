"""Runs blocking calls beside an event loop without letting them hold up its end."""

import contextvars
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from .._logs import running_attempt
from .dispatcher import Dispatcher


def in_thread[T](name: str, function: Callable[[], T]) -> Future[T]:
    """The thread is a daemon, and takes no place in asyncio's executor, which has only a few."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def run(outcome: Future[T]) -> None:
        try:
            outcome.set_result(function())
        except BaseException as error:
            outcome.set_exception(error)
            # The traceback holds this frame, and a cycle would keep the handler's variables.
            del outcome

    context = contextvars.copy_context()
    threading.Thread(target=context.run, args=(run, future), name=name, daemon=True).start()
    return future


class HandlerExecutor(ThreadPoolExecutor):
    """The default executor of an event loop that the worker has created itself."""

    def submit[T](self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        call = super().submit(fn, *args, **kwargs)
        # The cancellation of a handler does not end a call that it has awaited.
        attempt = running_attempt.get()
        if attempt is not None and isinstance(attempt.reporter, Dispatcher):
            attempt.reporter.follow_call(attempt, call)
        return call

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """`asyncio.run` would wait for the calls of jobs that have gone back to their queues."""
        super().shutdown(wait=False, cancel_futures=cancel_futures)
