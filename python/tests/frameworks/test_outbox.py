"""The outbox table and its relay, with each kind of connection."""

import asyncio
import contextlib
import dataclasses
import json
import os
import sqlite3
import threading
from unittest import mock

import psycopg
import pytest
import sqlalchemy
from processes import PATIENCE, eventually, fails_with
from sqlalchemy.ext.asyncio import (
    AsyncSession,
    async_scoped_session,
    async_sessionmaker,
    create_async_engine,
)
from sqlalchemy.orm import sessionmaker

from trilog import TrilogError, outbox
from trilog._requests import Request
from trilog._transport import Transport
from trilog.outbox import _database, _mover, _sizes
from trilog.outbox._relay import StandbyRelay
from trilog.outbox._table import Table


@pytest.fixture(scope="module")
def url(postgres):
    with psycopg.connect(postgres.url) as connection:
        for statement in outbox.schema("postgres") * 2:
            connection.execute(statement)
    return postgres.url


@pytest.fixture
def path(tmp_path):
    return tmp_path / "app.db"


@pytest.fixture
def db(path):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        for statement in outbox.schema("sqlite") * 2:
            db.execute(statement)
        yield db


@pytest.fixture
def queue(client, name):
    return client.queue(name)


@pytest.fixture
def relay(db, path, queue):
    """Returns a new relay of the SQLite database for each call."""
    with contextlib.ExitStack() as stack:

        def create():
            relay = outbox.Relay(lambda: sqlite3.connect(path), [queue])
            stack.callback(relay.stop)
            return relay

        yield create


def engine_of(url):
    url = url.replace("postgresql:", "postgresql+psycopg:")
    return sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool)


def jobs_of(queue):
    eventually(lambda: queue.counts().unscanned == 0)
    return sorted(queue.list(1_000), key=lambda job: int(job["address"].split("/")[2]))


def inputs_of(queue, count):
    eventually(lambda: len(jobs_of(queue)) >= count)
    return [json.loads(job["message"]) for job in jobs_of(queue)]


def flush_without_deletion(relay):
    with (
        mock.patch.object(Table, "delete", side_effect=OSError("the disk has failed")),
        fails_with("unavailable", "Cannot delete rows of table trilog_outbox: the disk"),
    ):
        relay.flush()


@pytest.mark.parametrize("dialect", ["postgres", "sqlite"])
def test_the_table_is_that_of_typescript(dialect):
    expected = json.loads(os.environ["TYPESCRIPT_SCHEMAS"])[dialect]
    assert "\n".join(outbox.schema(dialect)) == expected


@pytest.mark.parametrize("kind", ["sqlite3", "psycopg", "connection", "session"])
def test_only_committed_rows_become_jobs(kind, url, db, path, queue):
    connect = {
        "sqlite3": lambda: sqlite3.connect(path),
        "psycopg": lambda: psycopg.connect(url, row_factory=psycopg.rows.dict_row),
        "connection": engine_of(f"sqlite:///{path}").connect,
        "session": sessionmaker(engine_of(url)),
    }[kind]
    value = {"b": "100% ? :p0 é \0", "a": 2**70}
    with outbox.Relay(connect, [queue]) as relay, contextlib.closing(connect()) as connection:
        outbox.add(connection, queue, "discarded")
        connection.rollback()
        id = outbox.add(connection, queue, value, key="k", headers={"h": "v"}, priority="high")
        assert outbox.add(connection, queue, 2, id="own", delay=3_600) == "own"
        connection.commit()
        relay.wake()
        assert inputs_of(queue, 2) == [value, 2]
        relay.flush()
        assert Table(connection).oldest(queue.name, 1) == []
    first, second = jobs_of(queue)
    assert (first["id"], first["key"], first["priority"]) == (id, "k", "high")
    assert (first["headers"]["h"], second["id"], second["state"]) == ("v", "own", "delayed")


def test_a_relay_marks_the_rows_that_the_declared_type_refuses(db, path, client, name):
    @dataclasses.dataclass
    class Order:
        id: int

        def __post_init__(self):
            if self.id == 503:
                raise ConnectionError("the catalogue is down")

    for data in ({"id": "one"}, {"id": 2}, {"id": 503}):
        outbox.add(db, client.queue(name), data)
    queue = client.queue(name, input=Order)
    relay = outbox.Relay(lambda: sqlite3.connect(path), [queue])
    assert relay.flush() == 2
    relay.stop()
    assert inputs_of(queue, 2) == [{"id": 2}, {"id": 503}]
    [(error,)] = db.execute("SELECT error FROM trilog_outbox")
    assert "the value.id is of type str, not int" in error


def test_an_async_session_adds_rows(url, queue):
    async def add():
        engine = create_async_engine(engine_of(url).url, poolclass=sqlalchemy.NullPool)
        async with AsyncSession(engine) as session, session.begin():
            with fails_with("invalid_argument", "add_async"):
                outbox.add(session, queue, 0)
            await outbox.add_async(session, queue, 1)
            scoped = async_scoped_session(lambda: session, asyncio.current_task)
            await outbox.add_async(scoped, queue, 2)

    asyncio.run(add())
    with outbox.Relay(engine_of(url).connect, [queue]):
        assert inputs_of(queue, 2) == [1, 2]


def test_two_relays_keep_the_order_through_a_restart_of_postgresql(url, postgres, queue, caplog):
    def add(numbers):
        with psycopg.connect(url) as connection:
            for number in numbers:
                outbox.add(connection, queue, number, key="k")

    relays = [outbox.Relay(lambda: psycopg.connect(url), [queue], poll=0.05) for _ in range(2)]
    with relays[0], relays[1]:
        add(range(150))
        postgres.stop()
        eventually(lambda: "The relay has failed" in caplog.text)
        postgres.start()
        add(range(150, 250))
        assert inputs_of(queue, 250) == list(range(250))


def test_the_row_of_an_event_reaches_each_subscription(db, path, client, name):
    paid = client.event(name)
    subscriptions = [paid.subscription("receipt"), paid.subscription("stock")]
    outbox.add(db, paid, {"order": 42})
    with outbox.Relay(lambda: sqlite3.connect(path), [paid]) as relay:
        relay.flush()
    assert [inputs_of(one, 1) for one in subscriptions] == [[{"order": 42}]] * 2


def test_invalid_rows_are_marked_and_the_others_continue(db, queue, relay, caplog):
    options = ['{"priority":"top"}', '{"delay":1}', '{"delayMs":"1"}', "[]", '{"key":"\\ud800"}']
    invalid = [("{", None), ("NaN", None), (f'"{"x" * 2**21}"', None)]
    invalid += [("0", text) for text in options]
    for number, row in enumerate(invalid):
        for columns in (row, (str(number), '{"key":null}')):
            sql = "INSERT INTO trilog_outbox (queue, data, options) VALUES (?, ?, ?)"
            db.execute(sql, (queue.name, *columns))
    relay().flush()
    relay().flush()
    assert inputs_of(queue, len(invalid)) == list(range(len(invalid)))
    errors = [error for (error,) in db.execute("SELECT error FROM trilog_outbox")]
    assert len(errors) == caplog.text.count("Cannot relay row") == len(invalid)
    assert "not JSON" in errors[0] and "priority" in errors[3]


def test_a_row_is_not_sent_again_after_its_id_was_freed(db, queue, relay):
    id = outbox.add(db, queue, 1, delay=3_600)
    flush_without_deletion(relay())
    assert inputs_of(queue, 1) == [1]
    assert queue.cancel(id=id) == 1
    outbox.add(db, queue, 2)
    relay().flush()
    assert inputs_of(queue, 1) == [2]


def test_an_old_row_is_looked_up_and_its_delay_has_passed(db, queue, relay):
    outbox.add(db, queue, 1)
    flush_without_deletion(relay())
    outbox.add(db, queue, 2, delay=3_600)
    db.execute("UPDATE trilog_outbox SET created_at = datetime('now', '-2 hours')")
    with mock.patch.object(Transport, "send", autospec=True, side_effect=Transport.send) as send:
        relay().flush()
    requests = [call.args[1] for call in send.call_args_list]
    (sent,) = [one.fields["messages"] for one in requests if one.method == "POST"]
    assert [(message["text"], message["delay_seconds"]) for message in sent] == [("2", 0)]
    assert db.execute("SELECT * FROM trilog_outbox").fetchall() == []


def test_an_old_read_is_not_sent(db, queue, relay):
    outbox.add(db, queue, 1)
    with (
        mock.patch.object(_mover, "_stopwatch", return_value=lambda: 31),
        fails_with("unavailable", "more than 30 seconds ago"),
    ):
        relay().flush()
    assert jobs_of(queue) == []


def test_a_connection_that_hangs_is_replaced(db, queue, relay):
    outbox.add(db, queue, 1)
    answer, hanging = threading.Event(), relay()
    with (
        mock.patch.object(_database, "_TIMEOUT_SECONDS", 0.05),
        mock.patch.object(Table, "oldest", side_effect=lambda *_: answer.wait() and []),
        fails_with("deadline_exceeded"),
    ):
        hanging.flush()
    hanging.flush()
    answer.set()
    assert inputs_of(queue, 1) == [1]


def test_old_rows_of_other_queues_are_reported(db, relay, caplog):
    db.execute("INSERT INTO trilog_outbox (queue, created_at) VALUES ('other', '2020-01-01')")
    with relay():
        eventually(lambda: "does not have: ['other']" in caplog.text)


def test_an_asynchronous_source_of_connections_is_refused(url, queue):
    engine = create_async_engine(url.replace("postgresql:", "postgresql+psycopg:"))
    for connect in (engine, engine.connect, engine.sync_engine.connect, async_sessionmaker(engine)):
        with fails_with("invalid_argument", "it is asynchronous"):
            outbox.Relay(connect, [queue])
    for connect in (lambda: engine.connect(), lambda: psycopg.AsyncConnection.connect(url)):
        with (
            mock.patch.object(_database, "_CHECK_SECONDS", PATIENCE),
            fails_with("invalid_argument", "it is asynchronous"),
        ):
            outbox.Relay(connect, [queue]).start()


def test_a_standby_relay_closes_its_connection_between_polls(url, queue):
    with psycopg.connect(url) as connection:
        outbox.add(connection, queue, 1)
    opened = []
    with StandbyRelay(lambda: opened.append(psycopg.connect(url)) or opened[-1], [queue]):
        assert inputs_of(queue, 1) == [1]
        eventually(lambda: opened[0].closed)


def test_an_input_may_be_as_large_as_its_topic_allows(db, queue, relay, monkeypatch):
    monkeypatch.setattr(_sizes, "_REQUEST_SECONDS", PATIENCE)
    largest = "x" * (2**20 - 2)
    outbox.add(db, queue, largest)
    assert relay().flush() == 1
    with fails_with("message_too_large", "it.* has 1,048,577 bytes"):
        outbox.add(db, queue, largest + "x")
    change = Request("PATCH", f"/topics/{queue.name}", {"max_message_bytes": 2**21})
    queue._transport.send(change)
    outbox.add(db, queue, largest + "x")
    assert relay().flush() == 1
    with mock.patch.object(Transport, "send", side_effect=TrilogError("unavailable", "down")):
        outbox.add(db, queue, largest * 3)
        with fails_with("message_too_large"):
            outbox.add(db, queue, largest * 17)


def test_mistakes_are_refused_at_once(db, client, queue):
    for mistake in (
        lambda: outbox.add(db, client.queue("typed", input=int), "text"),
        lambda: outbox.add(db, queue, 1, priority="top"),
        lambda: outbox.add(db, queue, 1, table="a; b"),
        lambda: outbox.add(engine_of("sqlite://"), queue, 1),
        lambda: outbox.Relay(db, [queue]),
        lambda: outbox.Relay(list, [queue], unique_for=1),
        lambda: outbox.schema("mysql"),
    ):
        with fails_with("invalid_argument"):
            mistake()
    assert db.execute("SELECT * FROM trilog_outbox").fetchall() == []


def test_a_relay_asks_for_a_list_when_it_gets_a_single_queue(queue):
    with pytest.raises(TrilogError, match="pass a list of queues"):
        outbox.Relay(lambda: sqlite3.connect(":memory:"), queue)
