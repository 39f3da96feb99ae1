/** This is the application of run.ts. Its arguments are a database and a server. */

import assert from "node:assert/strict";
import process from "node:process";
import { PrismaPg } from "@prisma/adapter-pg";
import generated from "@prisma/client";
import { drizzle } from "drizzle-orm/node-postgres";
import newKnex from "knex";
import pg from "pg";
import postgres from "postgres";
import { Client, outboxSchema } from "trilog";
import queriesOf from "./queries.js";

const [connectionString, bootstrap] = process.argv.slice(2);
const client = await Client.connect({ bootstrap: [bootstrap] });
const pool = new pg.Pool({ connectionString });
const knex = newKnex({ client: "pg", connection: connectionString });
const prisma = new generated.PrismaClient({ adapter: new PrismaPg({ connectionString }) });
const queries = {
  ...queriesOf({ prisma, db: drizzle(pool), knex, sql: postgres(connectionString) }),
  "Knex, given the parameters": (text, parameters) => knex.raw(text, parameters),
  "Prisma, given the parameters": (text, parameters) => prisma.$queryRawUnsafe(text, ...parameters),
};

/** It has every character that one of the libraries treats specially. */
const TEXT = "it's $1 ? :name \\ ; -- é";
const validator = {
  "~standard": {
    version: 1,
    vendor: "test",
    validate: (value) => value === "bad" ? { issues: [{ message: TEXT }] } : { value },
  },
};

for (const [at, [library, query]] of Object.entries(queries).entries()) {
  const table = `outbox_${at}`;
  const queue = client.queue(`queue-${at}`, { input: validator });
  await query(outboxSchema("postgres", table), []);
  const inputs = [0, 1, "bad", TEXT, 4];
  for (const input of inputs) {
    const values = [queue.name, JSON.stringify(input)];
    await pool.query(`INSERT INTO ${table} (queue, data) VALUES ($1, $2)`, values);
  }
  const failures = [];
  const onError = (error, row) => row === null && failures.push(error.message);
  const options = { dialect: "postgres", query, table, batchSize: 2, onError };
  const relay = client.relay({ queues: [queue], ...options });
  await relay.flush();
  await relay.stop();
  assert.deepEqual(failures, []);
  const { rows } = await pool.query(`SELECT error FROM ${table}`);
  assert.deepEqual(rows.map(({ error }) => error.includes(TEXT)), [true], rows[0]?.error);
  const { records } = await client.reader(queue.name, 0, { from: 0 }).next();
  const jobs = records.map(({ value }) => JSON.parse(new TextDecoder().decode(value)));
  assert.deepEqual(jobs, inputs.filter((input) => input !== "bad"));
  console.log(`${library}: ok`);
}
process.exit(0);
