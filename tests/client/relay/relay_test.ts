/**
 * These tests run relays on virtual time, with a real SQLite in memory. integration/core/relay_test.ts has
 * real processes and PostgreSQL.
 */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { DatabaseSync } from "node:sqlite";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { resolvesWithin } from "../../../lib/base/async/retry.ts";
import { outboxSchema, TrilogError } from "../../../lib/client/mod.ts";
import {
  failure,
  scenario,
  schema,
  smallScenario,
} from "../../coordinator/jobs/results/scenario.ts";

const HOUR_MS = 3_600_000;

function outbox(client) {
  const database = new DatabaseSync(":memory:");
  database.exec(outboxSchema("sqlite"));
  const query = (sql, parameters = []) => database.prepare(sql).all(...parameters);
  const errors: string[] = [];
  return {
    query,
    errors,
    insert(queue, data, options = null, ageSeconds = 0) {
      const text = typeof options === "string" ? options : options && JSON.stringify(options);
      query(
        "INSERT INTO trilog_outbox (queue, data, options, created_at) " +
          "VALUES (?, ?, ?, strftime('%Y-%m-%d %H:%M:%f', 'now', ?))",
        [queue, data, text, `-${ageSeconds} seconds`],
      );
    },
    left: () =>
      query("SELECT error FROM trilog_outbox ORDER BY position").map(({ error }) => error),
    relay(queues, options = {}) {
      const onError = (error) => errors.push(error.message);
      return client.relay({ queues, dialect: "sqlite", query, onError, ...options });
    },
    async jobs(queue) {
      const end = await client.offset(queue, 0, "latest");
      const reader = client.reader(queue, 0, { from: 0 });
      const records = [];
      while (reader.offset < end) records.push(...(await reader.next()).records);
      return records.map(({ key, value, headers, timestampMs }) => ({
        data: textOf(value),
        key: key && textOf(key),
        timestampMs,
        headers: Object.fromEntries(headers.map(({ key, value }) => [key, textOf(value)])),
      }));
    },
    async values(queue) {
      return (await this.jobs(queue)).map(({ data }) => data);
    },
  };
}

Deno.test("a row keeps its text and options, and its times count from its insertion", () =>
  scenario(async ({ client }) => {
    const box = outbox(client);
    const exact = '{"order": 12345678901234567890}';
    box.insert("mail", exact, { key: "ann", priority: "high", headers: { a: "b" }, id: null });
    box.insert("mail", null, { id: "own" });
    box.insert("mail", "3", { id: "own" });
    box.insert("mail", "4", { delayMs: 3 * HOUR_MS, expiresInMs: HOUR_MS }, 3_600);
    box.insert("mail", "5", { delayMs: HOUR_MS, expiresInMs: 3 * HOUR_MS }, 7_200);
    const relay = box.relay([client.queue("mail")]);
    await relay.flush();
    const jobs = await box.jobs("mail");
    assertEquals([jobs.map(({ data }) => data), box.left()], [[exact, "", "4", "5"], []]);
    const { "trilog-id": id, ...others } = jobs[0].headers;
    assertMatch(id, /^outbox-[0-9a-f]{32}$/);
    assertEquals([jobs[0].key, others], ["ann", { a: "b", "trilog-priority": "high" }]);
    const hoursAhead = ({ headers, timestampMs }) =>
      Object.values(headers).slice(1).map((atMs) => Math.round((+atMs - timestampMs) / HOUR_MS));
    assertEquals(jobs.slice(2).map(hoursAhead), [[2, 3], [2]]);
    await relay.stop();
    await failure(relay.flush(), "cancelled");
  }));

Deno.test("invalid rows are marked and reported once, and the others are sent in order", () =>
  scenario(async ({ client }) => {
    const box = outbox(client);
    const input = schema((value) => value === "wrong" ? undefined : value);
    const invalid = [
      ["{", null, /column data: it is not JSON/],
      ['"wrong"', null, /^n: is wrong/],
      ["1", "[]", /column options: in the outbox table, that column must hold a JSON object/],
      ["1", { delay: 5 }, /option "delay": it is unknown/],
      ["1", { delayMs: "5" }, /option delayMs: it is not a number/],
      [`"${"x".repeat(2 ** 20)}"`, null, /limit/],
      [`"${"x".repeat(limits.largeMessageBytes)}"`, null, /more than any topic accepts/],
    ];
    for (const [at, [data, options]] of invalid.entries()) {
      box.insert("mail", data, options);
      box.insert("mail", String(at), { key: "ann" });
    }
    const relays = [5, 3].map((batchSize) =>
      box.relay([client.queue("mail", { input })], { batchSize })
    );
    await Promise.all(relays.map((relay) => relay.flush()));
    assertEquals(await box.values("mail"), invalid.map((_, at) => String(at)));
    assertEquals([box.left().length, box.errors.length], [invalid.length, invalid.length]);
    box.left().forEach((error, at) => assertMatch(error, invalid[at][2]));
    box.query("UPDATE trilog_outbox SET data = '9', error = NULL WHERE data = '{'");
    await relays[0].flush();
    assertEquals((await box.values("mail")).at(-1), "9");
    await Promise.all(relays.map((relay) => relay.stop()));
  }));

Deno.test("a relay that was paused after its read neither repeats a job nor deletes a new row", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    const queues = [client.queue("mail")];
    box.insert("mail", "1");
    const query = async (sql, parameters) => {
      const rows = box.query(sql, parameters);
      if (sql.startsWith("SELECT")) await wait(10_000);
      return { rows };
    };
    const slow = box.relay(queues, { query });
    const quick = box.relay(queues);
    await quick.flush();
    await quick.stop();
    // SQLite gives this row the position of the deleted one.
    box.insert("mail", "2");
    await slow.flush();
    assertEquals([await box.values("mail"), box.left(), box.errors], [["1", "2"], [], []]);
    await slow.stop();
  }));

Deno.test("a row whose validator throws or hangs becomes a job, which its worker validates", () =>
  scenario(async ({ client }) => {
    const box = outbox(client);
    let isDown = true;
    const validate = (value) => {
      if (isDown && value === 1) throw new Error("the directory is down");
      if (isDown && value === 2) return new Promise(() => {});
      return value === 2 ? { issues: [{ message: "is wrong" }] } : { value };
    };
    const queue = client.queue("mail", {
      input: { "~standard": { version: 1, validate } },
      invalidInputGraceMs: 0,
    });
    for (const data of ["1", "2", "3"]) box.insert("mail", data, { id: data, key: "ann" });
    const relay = box.relay([queue]);
    await resolvesWithin(client.clock, 60_000, relay.flush());
    assertEquals([await box.values("mail"), box.left()], [["1", "2", "3"], []]);
    assertMatch(box.errors.join("|"), /^Cannot validate 2 rows .*: the directory is down\. [^|]*$/);
    isDown = false;
    const worker = queue.process((job) => job.data, { onError() {} });
    assertEquals(await queue.job({ id: "1" }).result(), 1);
    await failure(queue.job({ id: "2" }).result(), "job_failed", "is wrong");
    await Promise.all([worker.stop(), relay.stop()]);
  }));

Deno.test("a relay that was paused for longer than ids last does not send what it has read", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    const queue = client.queue("mail");
    await queue.counts();
    // The pause comes as late as possible: after the validation, while metadata is awaited.
    const { recentTopic } = client;
    const resumed = Promise.withResolvers();
    client.recentTopic = (name) => {
      client.recentTopic = recentTopic;
      return resumed.promise.then(() => client.recentTopic(name));
    };
    box.insert("mail", "1");
    const paused = box.relay([queue], { uniqueForMs: 60_000 });
    await wait(1_000);
    const quick = box.relay([queue], { uniqueForMs: 60_000 });
    await quick.flush();
    await quick.stop();
    await wait(61_000);
    box.insert("mail", "2");
    resumed.resolve();
    await paused.flush();
    assertEquals([await box.values("mail"), box.left()], [["1", "2"], []]);
    assertMatch(box.errors[0], /more than 30 seconds ago, .* The relay will try again/);
    await paused.stop();
  }));

Deno.test("a row that is sent again soon adds no job, even if its id was freed or has expired", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    const queue = client.queue("mail");
    box.insert("mail", "1", { id: "reminder" });
    box.insert("mail", "2", { uniqueForMs: 1_000 });
    const query = (sql, values) => sql.startsWith("DELETE") ? [] : box.query(sql, values);
    const killed = box.relay([queue], { query });
    await killed.flush().catch(() => {});
    await killed.stop();
    assertEquals(await queue.cancel({ id: "reminder" }), 1);
    await wait(5_000);
    box.insert("mail", "3", { id: "reminder" });
    const relay = box.relay([queue]);
    await relay.flush();
    assertEquals([await box.values("mail"), box.left()], [["1", "2", "3"], []]);
    await relay.stop();
  }));

Deno.test("a row whose deletion fails or has no effect is not sent again after its id has expired", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    let deletion = () => Promise.reject(new Error("read-only transaction"));
    const query = (sql, values) =>
      sql.startsWith("DELETE") && deletion?.() || box.query(sql, values);
    box.insert("mail", "1", { uniqueForMs: 1_000 });
    const relay = box.relay([client.queue("mail")], { query });
    await failure(relay.flush(), "unavailable", "delete rows of table trilog_outbox: read-only");
    await wait(3_000);
    deletion = () => Promise.resolve([]);
    await failure(relay.flush(), "invalid_argument", "still there after their deletion");
    deletion = null;
    await wait(16_000);
    assertEquals([await box.values("mail"), box.left()], [["1"], []]);
    assert(box.errors.length < 8 && box.errors.every((text) => text.endsWith("will try again")));
    await relay.stop();
  }));

Deno.test("a queue that fails keeps its rows and delays no other, and an unknown queue is reported", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    const broken = client.queue("broken");
    broken.addRows = async () => {
      await wait(2_000);
      throw new TrilogError("invalid_argument", "Cannot configure group broken: it is wrong");
    };
    for (const queue of ["broken", "mial", "mail"]) box.insert(queue, "1", null, 61);
    box.insert("new", "1");
    const relay = box.relay([broken, client.queue("mail")], { pollMs: HOUR_MS });
    await failure(relay.flush(), "invalid_argument", "Cannot configure group");
    box.insert("mail", "2");
    relay.wake();
    await wait(1_000);
    assertEquals([await box.values("mail"), box.left()], [["1", "2"], [null, null, null]]);
    assertMatch(box.errors[0], /option queues lacks "mial"\./);
    await relay.stop();
  }));

Deno.test("a relay survives a query that hangs, and refuses invalid options at once", () =>
  scenario(async ({ client, printed }) => {
    const box = outbox(client);
    const queues = [client.queue("mail")];
    let answer = () => new Promise(() => {});
    const relay = box.relay(queues, { query: (...given) => answer(...given), onError: undefined });
    await failure(relay.flush(), "deadline_exceeded");
    answer = () => undefined;
    await failure(relay.flush(), "invalid_argument", "neither a list of rows");
    answer = box.query;
    await relay.flush();
    await relay.stop();
    assertMatch(printed[0], /^trilog: Cannot relay rows to queue mail: .* did not answer/);
    const wrong = {
      table: "a; b",
      dialect: "mysql",
      queues: ["mail"],
      batchSize: 1_001,
      uniqueForMs: 5,
      query: 1,
    };
    for (const [name, value] of Object.entries(wrong)) {
      assertThrows(() => box.relay(queues, { [name]: value }), TrilogError, `option ${name}`);
    }
    new DatabaseSync(":memory:").exec(outboxSchema("sqlite", "main.jobs"));
  }));

/**
 * Sends the rows through a relay that ends before it has deleted them, and lets their ids expire.
 * Its requests have other ids, which stands for the minutes after which a partition forgets those.
 */
async function sendWithoutDeleting(box, queue, wait) {
  const query = (sql, values) => sql.startsWith("DELETE") ? [] : box.query(sql, values);
  const { addRows } = queue;
  queue.addRows = (jobs, rows) => {
    const brief = jobs.map((job) => ({ ...job, uniqueForMs: 1_000 }));
    return addRows.call(queue, brief, { ...rows, requestIds: [] });
  };
  const killed = box.relay([queue], { query });
  await killed.flush().catch(() => {});
  await killed.stop();
  queue.addRows = addRows;
  await wait(2_000);
  box.query("UPDATE trilog_outbox SET created_at = datetime('now', '-1 hour')");
}

Deno.test("a row that outlasts its id adds no job while the queue knows the first one", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    const queue = client.queue("mail");
    for (const data of ["1", "2", "3"]) box.insert("mail", data);
    await sendWithoutDeleting(box, queue, wait);
    await queue.cancel("mail/0/0");
    box.insert("mail", "4", null, 3_600);
    // A lookup that fails must not count as one that has found nothing.
    queue.requireJob = () => Promise.reject(new TrilogError("unavailable", "Cannot find the job"));
    const relay = box.relay([queue], { batchSize: 2 });
    await failure(relay.flush(), "unavailable");
    delete queue.requireJob;
    await relay.flush();
    assertEquals([await client.offset("mail", 0, "latest"), box.left()], [4, []]);
    assertEquals((await queue.list()).jobs.map(({ data }) => data), [2, 3, 4]);
    await relay.stop();
  }));

Deno.test("a row that outlasts all traces of its job gives the next one the same idempotency key", () =>
  scenario(async ({ client, wait }) => {
    const box = outbox(client);
    const queue = client.queue("mail", { keepResultsMs: 1 });
    const keys = [];
    const worker = queue.process((job) => keys.push(job.idempotencyKey));
    for (const options of [null, null, { id: "outbox-7" }]) box.insert("mail", "1", options);
    await sendWithoutDeleting(box, queue, wait);
    const relay = box.relay([queue]);
    await relay.flush();
    await wait(1_000);
    assertEquals(keys.map((key) => keys.indexOf(key)), [0, 1, 2, 0, 1, 5]);
    await Promise.all([relay.stop(), worker.stop()]);
  }));

Deno.test("the rows of an event are validated, and reach each subscription once", () =>
  smallScenario(async ({ client }) => {
    const box = outbox(client);
    const paid = client.event("paid", { input: schema((n) => n > 0 ? n : undefined) });
    const subscriptions = ["receipt", "stock"].map((name) => paid.subscription(name));
    box.insert("paid", "1", null, 3_600);
    box.insert("paid", "0");
    box.insert("paid", "2", { delay: 5 });
    box.insert("paid", "3");
    const relays = [box.relay([paid]), box.relay([paid])];
    await Promise.all(relays.map((relay) => relay.flush()));
    for (const one of subscriptions) {
      assertEquals((await one.list()).jobs.map(({ data }) => data), [1, 3]);
    }
    assertEquals([box.left().length, box.errors.length], [2, 2]);
    await Promise.all(relays.map((relay) => relay.stop()));
  }));
