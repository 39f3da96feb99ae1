/**
 * NATS JetStream and Redis store the same messages in a stream, and are backed up and restored as
 * their own tools do it. The `nats` command only copies the chunks of a snapshot, which this module
 * does itself, so its figures have only the server's time.
 */

import { join } from "@std/path";
import { concatBytes, textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { eventually, freePort, type Harness, nowMs } from "../../harness/harness.ts";
import { startRedis } from "../peers/bullmq.ts";
import { waitForPorts } from "../peers/peer.ts";
import { spentMicros } from "../processor_time.ts";
import { costOf, type Costs } from "./cost.ts";
import type { DataSet, Message } from "./data_sets.ts";
import { NatsConnection } from "./nats_connection.ts";

const STREAM = "events";
const PAGE_MESSAGES = 5_000;

function* pagesOf(set: DataSet): Generator<Message[], void, undefined> {
  for (let from = 0; from < set.messages; from += PAGE_MESSAGES) {
    const length = Math.min(PAGE_MESSAGES, set.messages - from);
    yield Array.from({ length }, (_, at) => set.messageAt(from + at));
  }
}

function requireAll(system: string, messages: number, set: DataSet): void {
  if (messages === set.messages) return;
  throw new Error(`Cannot measure ${system}: it has ${messages} of ${set.messages} messages`);
}

async function startNats(harness: Harness) {
  const [port, directory] = [freePort(), harness.temporaryDirectory()];
  const flags = ["-a", "127.0.0.1", "-p", String(port), "-js", "-sd", directory];
  const server = harness.startCommand("nats-server", ...flags);
  await waitForPorts([port]);
  return { server, connection: await NatsConnection.open(port) };
}

export async function measureNats(harness: Harness, set: DataSet): Promise<Costs> {
  const source = await startNats(harness);
  const config = { name: STREAM, subjects: [STREAM], storage: "file" };
  await source.connection.api(`STREAM.CREATE.${STREAM}`, config);
  for (const page of pagesOf(set)) await source.connection.publishAll(STREAM, page);
  const chunks: Uint8Array[] = [];
  let snapshot = {};
  const backup = await costOf(source.server.pid, async () => {
    const complete = source.connection.collect("chunks", chunks);
    const request = { deliver_subject: "chunks" };
    const { config, state } = await source.connection.api(`STREAM.SNAPSHOT.${STREAM}`, request);
    snapshot = { config, state };
    await complete;
  });
  source.connection.close();
  await source.server.kill();
  const { server, connection } = await startNats(harness);
  const restore = await costOf(server.pid, async () => {
    const { deliver_subject: subject } = await connection.api(`STREAM.RESTORE.${STREAM}`, snapshot);
    for (const chunk of chunks) await connection.request(subject, chunk);
    const { state } = JSON.parse(textOf(await connection.request(subject, new Uint8Array(0))));
    requireAll("NATS", state?.messages, set);
  });
  connection.close();
  await server.kill();
  return { backup, restore };
}

function redisCommandOf({ key, value, headers }: Message): Uint8Array[] {
  const fields = [...key === null ? [] : [{ key: "key", value: key }], ...headers];
  const texts = ["XADD", STREAM, "*", ...fields.flatMap(({ key, value }) => [key, value]), "value"];
  const start = `*${texts.length + 1}\r\n` +
    `${texts.map((text) => `$${text.length}\r\n${text}\r\n`).join("")}$${value.length}\r\n`;
  return [utf8(start), value, utf8("\r\n")];
}

/** `SAVE` writes the file of `BGSAVE` without a child process, whose time would be missed. */
export async function measureRedis(harness: Harness, set: DataSet): Promise<Costs> {
  const ask = async (port: number, ...words: string[]) =>
    (await harness.runWith("redis-cli", ["-p", String(port), ...words])).stdout.trim();
  const [commands, directory] = [harness.temporaryPath("commands"), harness.temporaryDirectory()];
  for (const page of pagesOf(set)) {
    Deno.writeFileSync(commands, concatBytes(page.flatMap(redisCommandOf)), { append: true });
  }
  const flags = ["--save", "", "--dir", directory];
  const source = await startRedis(harness, flags);
  await harness.runWith("sh", ["-c", `redis-cli -p ${source.port} --pipe < "$0"`, commands]);
  const backup = await costOf(source.pid, () => ask(source.port, "SAVE"));
  await ask(source.port, "SHUTDOWN", "NOSAVE");
  Deno.statSync(join(directory, "dump.rdb"));
  const startMs = nowMs();
  const { pid, port } = await startRedis(harness, flags);
  await eventually("Redis has loaded its file", async () => await ask(port, "PING") === "PONG");
  const [serverSeconds, wallSeconds] = [spentMicros([pid]) / 1e6, (nowMs() - startMs) / 1_000];
  requireAll("Redis", Number(await ask(port, "XLEN", STREAM)), set);
  await ask(port, "SHUTDOWN", "NOSAVE");
  return { backup, restore: { commandSeconds: 0, serverSeconds, wallSeconds } };
}
