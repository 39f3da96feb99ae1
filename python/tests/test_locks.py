"""These tests take locks at a real server through both forms of the client."""

import asyncio
import os
import socket
import threading
from concurrent import futures

import pytest
from both_forms import after_responses, lose_first_response
from processes import PATIENCE, eventually, fails_with
from secure_server import PASSWORD, SecureServer

import trilog
from trilog import _clock
from trilog._store import acquisition, operations, tenure


@pytest.fixture(autouse=True)
def _patient_clean_up(monkeypatch):
    """A loaded machine may need more than the second that the library allows."""
    monkeypatch.setattr(acquisition, "_CLEANUP_SECONDS", PATIENCE)


def test_a_lock_passes_to_its_waiter_and_fences_the_former_holder(either, client, name):
    holders = either.watch_lock(name)
    assert next(holders) is None
    with futures.ThreadPoolExecutor() as threads:
        with either.lock(name, value="ä") as first:
            assert next(holders) == either.lock_holder(name) == trilog.LockHolder("ä", first.token)
            for wait in (0, 0.1):
                with fails_with("lock_taken", "'ä' holds it"):
                    either.lock(name, wait=wait)
            waiting = threads.submit(either.lock, name)
            either.kv.set(name, 1, fence=first)
            assert first.is_held and not first.wait_lost(0.2) and not waiting.done()
        second = waiting.result(PATIENCE)
    assert second.token > first.token and next(holders).token == second.token
    assert client.lock_holder(name).value.startswith(f"{socket.gethostname()}:{os.getpid()} ")
    with fails_with("fenced"):
        either.kv.set(name, 2, fence=first)
    with fails_with("cancelled"):
        first.check()
    assert first.release() and client.lock_holder(name).token == second.token
    assert second.release() and next(holders) is None


def test_a_lock_is_renewed_until_its_key_is_replaced(either, client, name):
    with fails_with("lock_lost", "deleted or replaced"), either.lock(name, ttl=12) as lock:
        expiry = client.kv.get(lock.key).expires_at
        eventually(lambda: client.kv.get(lock.key).expires_at > expiry)
        client.kv.set(lock.key, "another")
        assert lock.wait_lost(PATIENCE) and not lock.is_held
    assert client.lock_holder(name).value == "another"


def test_a_holder_knows_of_its_loss_as_soon_as_a_pause_ends(client, name, monkeypatch):
    lock, now = client.lock(name, ttl=600), _clock.monotonic
    with monkeypatch.context() as patch:
        patch.setattr(tenure, "_clock", type("Later", (), {"monotonic": lambda: now() + 300}))
        assert not lock.is_held
    with fails_with("lock_lost", "not renewed for 300 seconds"):
        lock.check()
    with pytest.raises(ZeroDivisionError), lock:
        raise ZeroDivisionError


def test_a_holder_gives_up_when_no_renewal_is_answered(either, name, monkeypatch):
    lock = either.lock(name, ttl=3)
    after_responses(monkeypatch, lambda request: request.method == "PATCH")
    assert lock.wait_lost(PATIENCE)
    with fails_with("lock_lost", "not renewed"):
        lock.check()
    lock.release()


@pytest.mark.parametrize("is_forgotten", [False, True])
def test_a_lock_whose_response_is_lost_is_taken_once(either, name, monkeypatch, is_forgotten):
    def lose(request):
        if is_first := request.method == "PUT" and not lost:
            lost.append(request)
            if is_forgotten:
                fields = {**request.fields, "request_id": operations.new_id()}
                object.__setattr__(request, "next_fields", lambda: fields)
        return is_first

    lost = []
    after_responses(monkeypatch, lose)
    with either.lock(name, wait=0) as lock:
        assert lost and either.lock_holder(name).token == lock.token


def test_a_release_whose_response_is_lost_succeeds(either, name, monkeypatch):
    lost = lose_first_response(monkeypatch, "DELETE")
    assert either.lock(name).release() and lost


def test_an_interrupted_call_leaves_no_key(client, name, monkeypatch):
    def interrupt(request):
        if request.method == "PUT" and interruptions:
            raise interruptions.pop()

    interruptions = [KeyboardInterrupt()]
    after_responses(monkeypatch, interrupt)
    with pytest.raises(KeyboardInterrupt):
        client.lock(name, ttl=600)
    assert client.lock_holder(name) is None


def test_a_cancelled_task_leaves_no_key(server, name, monkeypatch):
    async def main():
        async def hold(held):
            async with client.lock(name, ttl=600):
                held.set()
                await asyncio.Event().wait()

        def cancel_and_lose(request):
            return request.method == "PUT" and bool(victims) and victims.pop().cancel()

        async with trilog.AsyncClient(server.address) as client:
            victims = [task := asyncio.create_task(hold(asyncio.Event()))]
            after_responses(monkeypatch, cancel_and_lose)
            await asyncio.wait([task])
            assert task.cancelled() and await client.lock_holder(name) is None
            task = asyncio.create_task(hold(held := asyncio.Event()))
            await held.wait()
            task.cancel()
            await asyncio.wait([task])
            assert await client.lock_holder(name) is None
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())


@pytest.mark.parametrize("closes", [False, True])
def test_a_wait_ends_by_its_event_or_with_its_client(either, name, closes):
    lock, cancel = either.lock(name), threading.Event()
    with futures.ThreadPoolExecutor() as threads:
        waiting = threads.submit(either.lock, name, cancel=cancel)
        with pytest.raises(futures.TimeoutError):
            waiting.result(0.5)
        either.close() if closes else cancel.set()
        with fails_with("cancelled"):
            waiting.result(PATIENCE)
    assert lock.is_held != closes
    assert lock.release()


def test_hold_keeps_a_released_lock(either, name):
    assert either.lock(name, hold=600).release(ignore_hold=True)
    assert either.lock(name, hold=600, wait=0).release()
    with fails_with("lock_taken"):
        either.lock(name, wait=0)


def test_a_grant_for_the_key_of_a_lock_is_enough_to_wait_for_it(tmp_path):
    with SecureServer(tmp_path) as server, futures.ThreadPoolExecutor() as threads:
        server.add_user("root", "--admin")
        server.add_user("shop")
        for permission in ("produce", "consume"):
            server.run("grant", "shop", permission, "kv:locks/a")
        login = {"user": "shop", "password": PASSWORD, "tls_ca": server.ca}
        with trilog.Client(server.address, **login) as client:
            first = client.lock("a")
            waiting = threads.submit(client.lock, "a")
            with pytest.raises(futures.TimeoutError):
                waiting.result(0.5)
            first.release()
            assert waiting.result(PATIENCE).token > first.token
            with fails_with("not_authorized"):
                client.lock("b")


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
@pytest.mark.skipif(not hasattr(os, "fork"), reason="This system cannot fork")
def test_a_forked_process_neither_holds_nor_releases_the_lock(client, name):
    with client.lock(name) as lock:
        if (child := os.fork()) == 0:
            status = 1
            try:
                status = int(lock.is_held or lock.release() or not client.lock_holder(name))
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        assert lock.is_held and client.lock_holder(name).token == lock.token
