"""An event loop that the worker has created itself outlasts `sys.exit` in a handler's child task.

asyncio stores the `SystemExit` in the task, and then also raises it out of the loop. If the loop
continues, the handler that awaits the task receives it, and only its job fails.
"""

import asyncio
import inspect
import traceback
from collections.abc import Coroutine
from typing import Any

from .._interruptions import is_interruption

Exits = tuple[type[BaseException], ...]


def run_in_own_loop(main: Coroutine[Any, Any, None], exits: Exits = (SystemExit,)) -> None:
    """Like `asyncio.run`. `exits` may include `KeyboardInterrupt` if Ctrl-C cannot raise it."""
    if asyncio._get_running_loop() is not None:
        # This raises, unless a notebook has made its loop reentrant.
        asyncio.run(main)
    else:
        with asyncio.Runner() as runner:
            outlast_exits(runner.get_loop(), exits)
            runner.run(main)


def outlast_exits(loop: asyncio.AbstractEventLoop, exits: Exits = (SystemExit,)) -> None:
    """Replaces a method of this loop, because the application's policy chooses the loop's class."""
    run_until_complete = loop.run_until_complete

    def resume_until_complete(awaitable: Any) -> Any:
        future = asyncio.ensure_future(awaitable, loop=loop)
        while True:
            try:
                return run_until_complete(future)
            except exits as error:
                is_own = future.done() and not future.cancelled() and future.exception() is error
                if is_own or not _is_from_task(error):
                    raise

    loop.run_until_complete = resume_until_complete  # type: ignore[method-assign,assignment]


def close_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Cancels the remaining tasks, and waits for them."""
    if tasks := asyncio.all_tasks(loop):
        for task in tasks:
            task.cancel()
        loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
    loop.run_until_complete(loop.shutdown_asyncgens())
    loop.close()


def _is_from_task(error: BaseException) -> bool:
    """An exit from a signal handler, or from a plain callback of the loop, ends the program."""
    frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
    is_from_coroutine = any(frame.f_code.co_flags & inspect.CO_COROUTINE for frame in frames)
    return is_from_coroutine and not is_interruption(error)
