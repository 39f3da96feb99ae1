"""A registered consumer gets a message again unless its program has finished with it."""

import contextlib
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from processes import PATIENCE, Server

import trilog

PROGRAM = """
import asyncio, atexit, signal, sys, threading, trilog
address, topic, id = sys.argv[1], sys.argv[2], int(sys.argv[3])
client = trilog.Client(address)
take = client.consumer(topic, id).dequeue
async def main(fails):
    await trilog.AsyncClient(address).consumer(topic, id).dequeue()
    assert not fails
"""
ENDINGS = {
    "take()": "rice",
    "take(); sys.exit(0)": "rice",
    "with client: take()": "rice",
    "asyncio.run(main(False))": "rice",
    "atexit.register(client.close); take()": "rice",
    "take(); 1 / 0": "tea",
    "atexit.register(client.close); take(); 1 / 0": "tea",
    "signal.signal(15, lambda *_: client.close()); take(); signal.raise_signal(15)": "tea",
    "take(); sys.exit(1)": "tea",
    "with client: take(); 1 / 0": "tea",
    "try: take(); 1 / 0\nfinally: client.close()": "tea",
    "try: take(); raise KeyboardInterrupt\nexcept KeyboardInterrupt: sys.exit(0)": "tea",
    "signal.signal(15, lambda *_: sys.exit(0)); take(); signal.raise_signal(15)": "tea",
    "threading.Thread(target=lambda: (take(), 1 / 0)).start()": "tea",
    "try: asyncio.run(main(True))\nexcept AssertionError: pass": "tea",
}


def filled(client, name):
    producer = client.register_producer(name)
    for text in ("tea", "rice", "milk"):
        producer.enqueue(text)
    return client.register_consumer(name).id


def next_of(address, name, id):
    """Returns the message that a new program would get, and does not confirm it."""
    with contextlib.suppress(InterruptedError), trilog.Client(address) as other:
        message = other.consumer(name, id).dequeue()
        raise InterruptedError
    return message and message.text


def test_the_next_call_or_a_commit_confirms_a_message(either, client, server, name):
    id = filled(client, name)
    consumer = either.consumer(name, id)
    assert (consumer.dequeue().text, consumer.size()) == ("tea", 2)
    assert next_of(server.address, name, id) == "tea"
    assert either.consumer(name, id).dequeue().text == "rice"
    assert next_of(server.address, name, id) == "rice"
    consumer.commit()
    consumer.commit()
    assert (next_of(server.address, name, id), consumer.size()) == ("milk", 1)
    assert (consumer.dequeue().text, consumer.dequeue()) == ("milk", None)


def test_only_a_normal_end_of_the_program_confirms_its_last_message(client, server, name):
    filled(client, name)
    environment = {**os.environ, "PYTHONPATH": str(Path(trilog.__file__).parents[1])}

    def next_after(ending):
        id = client.register_consumer(name).id
        words = [sys.executable, "-c", PROGRAM + ending, server.address, name, str(id)]
        subprocess.run(words, env=environment, capture_output=True, timeout=PATIENCE, check=False)
        return next_of(server.address, name, id)

    with ThreadPoolExecutor(2) as threads:
        assert dict(zip(ENDINGS, threads.map(next_after, ENDINGS), strict=True)) == ENDINGS


def test_at_feature_level_9_a_message_is_confirmed_at_once(tmp_path, name):
    with Server(tmp_path, "--max-level", "9") as server, trilog.Client(server.address) as client:
        consumer = client.consumer(name, filled(client, name))
        assert (consumer.dequeue().text, consumer.size()) == ("tea", 2)
        consumer.commit()
        assert next_of(server.address, name, consumer.id) == "rice"
