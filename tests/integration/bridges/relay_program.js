/** This is the application of relay_test.ts. Its arguments are a role, a database and a server. */

import assert from "node:assert/strict";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, outboxSchema } from "trilog-client";

const [role, database, bootstrap, killPoint] = process.argv.slice(2);
const dialect = database.startsWith("postgres:") ? "postgres" : "sqlite";
const client = await Client.connect({ bootstrap: [bootstrap] });
const queues = [client.queue("orders", { partitions: 3 })];
const INSERT = "INSERT INTO trilog_outbox (queue, data, options) VALUES ('orders', $1, $2)";

async function connect() {
  if (dialect === "postgres") {
    const connection = new (await import("pg")).default.Pool({
      connectionString: database,
      max: 1,
      idleTimeoutMillis: 0,
    });
    return async (sql, parameters) => (await connection.query(sql, parameters)).rows;
  }
  const connection = new (await import("node:sqlite")).DatabaseSync(database);
  connection.exec("PRAGMA busy_timeout = 60000; PRAGMA synchronous = OFF");
  return (sql, parameters) =>
    parameters
      ? connection.prepare(sql.replaceAll(/\$\d/g, "?")).all(...parameters)
      : connection.exec(sql);
}

const query = await connect();
const count = async () => Number((await query("SELECT count(*) AS n FROM trilog_outbox", []))[0].n);

/** Every fourth transaction is rolled back. */
async function write(from, to) {
  for (let number = from; number < to; number += 1) {
    await query("BEGIN");
    await query(INSERT, [String(number), JSON.stringify({ key: `customer ${number % 5}` })]);
    await query(number % 4 === 3 ? "ROLLBACK" : "COMMIT");
  }
}

const roles = {
  async create() {
    if (dialect === "sqlite") await query("PRAGMA journal_mode = WAL");
    await query(outboxSchema(dialect));
    await query(INSERT, ["-1", '{"priority":"urgent"}']);
    await write(0, 400);
  },

  /** Dies of SIGKILL before or after its second deletion, or after its second read. */
  async relay() {
    let seen = 0;
    const dieAt = (point) => {
      if (point === killPoint && ++seen === 2) process.kill(process.pid, "SIGKILL");
    };
    const mortal = async (sql, parameters) => {
      const verb = sql.split(" ", 2).join(" ");
      dieAt(`before ${verb}`);
      const rows = await query(sql, parameters);
      dieAt(`after ${verb}`);
      return rows;
    };
    client.relay({ queues, dialect, query: mortal, batchSize: 10, pollMs: 20 });
    await new Promise(() => {});
  },

  /** In PostgreSQL, a row with a low position is committed after all later rows have been sent. */
  async finish() {
    const late = await connect();
    // An open transaction of SQLite would block all other writers.
    if (dialect === "postgres") await late("BEGIN");
    await late(INSERT, ["1000", null]);
    await write(400, 600);
    if (dialect === "postgres") {
      // Another process starts meanwhile. A wait for the open transaction would block all inserts.
      await query(`SET lock_timeout = '10s'; ${outboxSchema(dialect)}`);
      const careless = client.relay({ queues, dialect, query: late, onError() {} });
      await assert.rejects(careless.flush(), /ran inside a transaction/);
      await careless.stop();
    }
    while (await count() > 1) await sleep(20);
    if (dialect === "postgres") await late("COMMIT");
    while (await count() > 1) await sleep(20);
    const partitions = [];
    for (const partition of [0, 1, 2]) {
      const end = await client.offset("orders", partition, "latest");
      const reader = client.reader("orders", partition, { from: 0 });
      const records = [];
      while (reader.offset < end) records.push(...(await reader.next()).records);
      partitions.push(records.map(({ value }) => Number(new TextDecoder().decode(value))));
    }
    const [{ error }] = await query("SELECT error FROM trilog_outbox", []);
    console.log(JSON.stringify({ jobs: partitions.flat(), error }));
  },
};

await roles[role]();
process.exit(0);
