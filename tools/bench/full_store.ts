/**
 * This benchmark (`deno task bench store`) fills the key-value store of three `trilog server`
 * processes, and overwrites it until every replica has written checkpoints of the full store.
 * Meanwhile a producer sends to a topic. The benchmark counts the elections in the queue's
 * partitions, and takes about a minute.
 */

import { join } from "@std/path";
import { toTrilogError } from "../../lib/base/errors.ts";
import { measure } from "../../lib/cli/bench/measurement.ts";
import { Client } from "../../lib/client/mod.ts";
import { type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { Checkpoints, terms } from "./checkpoints.ts";
import { formatInteger, report } from "./figures.ts";
import { memoryMiB } from "./processor_time.ts";

const MIB = 1024 * 1024;
const VALUE = new Uint8Array(4_096).fill(97);
const IN_FLIGHT = 64;
const PARTITIONS = 8;
const SEND_EVERY_MS = 10;
/** The number of checkpoints of the full store that each replica must write. */
const CHECKPOINTS = 2;
/** A file of this size contains a checkpoint of the full store. */
const FULL_FILE_BYTES = 240 * MIB;
const MAX_OVERWRITE_MS = 100_000;

/** Writes keys until the store refuses one, and returns their number. */
async function fill({ kv }: Client): Promise<number> {
  let [next, count] = [0, 0];
  const write = async () => {
    try {
      for (;; count += 1) await kv.set(`k${next++}`, VALUE);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "storage_full") throw thrown;
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, write));
  return count;
}

/** Sends messages one at a time until `signal` aborts. Returns the slowest response time. */
async function sendLightly(client: Client, signal: AbortSignal): Promise<number> {
  const producer = client.producer({ lingerMs: 0 });
  let slowestMs = 0;
  for (let count = 0; !signal.aborted; count += 1) {
    const startMs = nowMs();
    await producer.send("light", { value: "message", partition: count % PARTITIONS });
    slowestMs = Math.max(slowestMs, nowMs() - startMs);
    await sleep(SEND_EVERY_MS);
  }
  await producer.stop();
  return slowestMs;
}

async function measureFullStore(harness: Harness): Promise<(string | number)[][]> {
  const servers = new Servers(harness);
  const all = ["--join", servers.addresses.join(",")];
  const pids = [1, 2, 3].map((number) => servers.start(number, ...all).pid);
  await servers.waitForSize(3, 3);
  const [client, light] = [0, 1].map(() => Client.unconnected({ bootstrap: servers.addresses }));
  harness.defer(() => [client, light].forEach((one) => one.close()));
  await client.createTopic("light", { partitions: PARTITIONS });
  await client.kv.revision({ timeoutMs: 60_000 });
  await servers.cluster.leadersSettled();
  const before = await terms(client);
  const stop = new AbortController();
  const sending = sendLightly(light, stop.signal);
  const keys = await fill(client);
  const replicas = [1, 2, 3].map((at) =>
    new Checkpoints(join(servers.cluster.data, String(at)), FULL_FILE_BYTES)
  );
  const initial = replicas.map((replica) => replica.count());
  const written = () => Math.min(...replicas.map((one, at) => one.count() - initial[at]));
  let [slowestSetMs, memory] = [0, 0];
  for (const endMs = nowMs() + MAX_OVERWRITE_MS; written() < CHECKPOINTS;) {
    if (nowMs() > endMs) throw new Error(`only ${written()} checkpoints were written in time`);
    const load = { messages: 4_000, inFlight: IN_FLIGHT };
    const { maxMs } = await measure(load, stop.signal, async (number) => {
      await client.kv.set(`k${number}`, VALUE);
    });
    slowestSetMs = Math.max(slowestSetMs, maxMs);
    memory = Math.max(memory, ...pids.map((pid) => memoryMiB(pid)));
  }
  stop.abort();
  const [slowestMessageMs, after] = [await sending, await terms(client)];
  return [
    ["keys with values of 4 KiB until the store was full", formatInteger(keys)],
    ["checkpoints of the full store on each server", written()],
    ["elections in the queue's partitions", after.queue - before.queue],
    ["elections in the store", after.store - before.store],
    ["slowest message", `${formatInteger(slowestMessageMs)} ms`],
    [`slowest set, ${IN_FLIGHT} in flight`, `${formatInteger(slowestSetMs)} ms`],
    ["memory of a server", `${formatInteger(memory)} MiB`],
  ];
}

if (import.meta.main) {
  await report(null, ["what", "figure"], await withHarness(measureFullStore));
}
