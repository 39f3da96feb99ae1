/**
 * This benchmark (`deno task bench endurance`) measures the memory of each process during ten
 * minutes of full load, the cost of many idle partitions, and the time to serve a large data set
 * again after crashes and disk losses. It takes 15 minutes and needs 10 GB of disk space.
 *
 *     --minutes N    the duration of the load (default 10)
 */

import { parseArgs } from "@std/cli/parse-args";
import { walkSync } from "@std/fs";
import { join } from "@std/path";
import { eventually, type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { KvCluster } from "../harness/kv_cluster.ts";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { formatInteger, report, runBench } from "./figures.ts";
import { load, startWithoutOutput } from "./load.ts";
import { memoryMiB, percentOfCore, pidsOf } from "./processor_time.ts";

const MIB = 1024 * 1024;
/** The data that is reloaded after a crash is 1 GB of messages and 400 MiB of values. */
const MESSAGES = 1_000_000;
const MESSAGE_BYTES = 1_000;
const VALUES = 800;
const VALUE_BYTES = MIB / 2;
/** These writes fill the log to half the size of the state, which triggers a checkpoint. */
const WRITES = 20_000;
const WRITE_BYTES = 16 * 1024;
const CATCH_UP_MS = 300_000;
const IDLE_PARTITIONS = 1_000;
const IDLE_MS = 20_000;

/**
 * Reports the memory of each server, one column per sample, while a producer and a consumer run.
 */
async function memoryUnderLoad(harness: Harness, minutes: number): Promise<void> {
  const sampleMinutes = [0, 1, 4, 10].filter((minute) => minute < minutes).concat(minutes);
  const cluster = await QueueCluster.started(harness);
  await cluster.runOk(["topic", "create", "load", "--retention-bytes", "256MiB"]);
  const words = ["consume", "load", "--follow", "--group", "readers", "--on-behind", "earliest"];
  const consumer = startWithoutOutput(harness, ...words, "--bootstrap", cluster.bootstrap);
  const processes = [
    ...cluster.servers.map(({ id, process }) => ({ name: id, pid: process.pid })),
    { name: "consumer", pid: consumer.pid },
    { name: "producer", pid: Deno.pid },
  ];
  const rows = processes.map(({ name }): (string | number)[] => [name]);
  const startMs = nowMs();
  const isOver = () => nowMs() - startMs > minutes * 60_000;
  const sending = load(cluster.bootstrap, "load", 100, isOver);
  for (const minute of sampleMinutes) {
    await sleep(Math.max(0, startMs + minute * 60_000 - nowMs()));
    processes.forEach(({ pid }, at) => rows[at].push(memoryMiB(pid)));
    console.error(`${minute} min: ${rows.map((row) => `${row[0]} ${row.at(-1)}`).join(", ")}`);
  }
  console.error(`${await sending} messages`);
  const titles = ["MiB after", ...sampleMinutes.map((minute) => `${minute} min`)];
  await report(null, titles, rows);
}

/** Returns the number of seconds until the promise resolves. */
async function secondsOf(done: Promise<unknown>): Promise<string> {
  const startMs = nowMs();
  await done;
  return `${((nowMs() - startMs) / 1_000).toFixed(1)} s`;
}

/** Returns the total size of the files in a directory of a running server. */
function bytesIn(directory: string): number {
  let sum = 0;
  for (const { path, isFile } of walkSync(directory)) {
    if (isFile) sum += Deno.statSync(path).size;
  }
  return sum;
}

/**
 * Measures the recovery of brokers that hold 1 GB each. First all brokers are killed at once, and
 * then one broker restarts with an empty disk under load.
 */
async function queueRestarts(harness: Harness): Promise<string[][]> {
  const rows: string[][] = [];
  const cluster = await QueueCluster.started(harness);
  await cluster.createTopic("much");
  const send = (ended: (sent: number) => boolean) =>
    load(cluster.bootstrap, "much", MESSAGE_BYTES, ended);
  await send((sent) => sent >= MESSAGES);
  await Promise.all(cluster.brokers.map(({ process }) => process.kill()));
  cluster.brokers.forEach((broker) => cluster.restart(broker));
  const served = await secondsOf(send((sent) => sent >= 1));
  rows.push([
    "three brokers with 1 GB each, all killed (-9): until a message is acknowledged",
    served,
  ]);

  const leader = await cluster.leader("much");
  const follower = cluster.brokers.find((broker) => broker !== leader)!;
  const data = join(cluster.data, follower.id);
  await follower.process.kill();
  Deno.removeSync(data, { recursive: true });
  let isLevel = false;
  const sending = send(() => isLevel);
  cluster.restart(follower);
  const level = eventually("the broker to have all", async () => {
    if (bytesIn(data) < MESSAGES * MESSAGE_BYTES) return null;
    const [{ state, voters }] = (await cluster.status()).partitions;
    return (state === "ok" && voters.includes(follower.id)) || null;
  }, CATCH_UP_MS);
  const caughtUp = await secondsOf(level.finally(() => isLevel = true));
  await sending;
  rows.push(["one of them has lost its disk: until it has caught up, under full load", caughtUp]);
  return rows;
}

/** Measures small writes while the nodes write checkpoints of their whole state. */
async function writesDuringCheckpoints(cluster: KvCluster, harness: Harness): Promise<string[][]> {
  const elections = () =>
    cluster.names.flatMap((name) => cluster.logLines(name, "became leader")).length;
  const before = elections();
  const load = ["--size", String(WRITE_BYTES), "--messages", String(WRITES)];
  const { setMaxMs } = await runBench(harness, ["kv", "--connect", cluster.addresses(), ...load]);
  const memory = Math.max(...cluster.names.map((name) => memoryMiB(cluster.process(name).pid)));
  const what = "a store of 400 MiB that writes checkpoints";
  return [
    [`${what}: slowest of ${formatInteger(WRITES)} writes`, `${formatInteger(setMaxMs)} ms`],
    [`${what}: elections`, String(elections() - before)],
    [`${what}: memory of a node`, `${memory} MiB`],
  ];
}

/**
 * Measures the recovery of key-value nodes that hold 400 MiB each. First all nodes are killed at
 * once, and then one node restarts with an empty disk.
 */
async function storeRestarts(harness: Harness): Promise<string[][]> {
  const rows: string[][] = [];
  const cluster = await KvCluster.start(harness, 3);
  const { names } = cluster;
  for (let at = 0; at < VALUES; at += 1) {
    await cluster.sendOk(names, "set", `key-${at}`, "v".repeat(VALUE_BYTES));
  }
  rows.push(...await writesDuringCheckpoints(cluster, harness));
  await cluster.kill(...names);
  const restart = async () => {
    await cluster.restart(...names);
    await cluster.eventually(names, "list", "no-such-key");
  };
  const served = await secondsOf(restart());
  rows.push([
    "three nodes of the store with 400 MiB each, all killed (-9): until a read succeeds",
    served,
  ]);

  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  await cluster.kill(follower);
  Deno.removeSync(cluster.node(follower).data, { recursive: true });
  const level = secondsOf(cluster.restart(follower).then(() => cluster.waitUntilCaughtUp()));
  rows.push(["one of them has lost its disk: until it has caught up", await level]);
  return rows;
}

/** Measures the cost of idle partitions. */
async function idlePartitions(harness: Harness): Promise<string[][]> {
  const rows: string[][] = [];
  const cluster = await QueueCluster.started(harness);
  await cluster.createTopic("idle", IDLE_PARTITIONS);
  await cluster.allOk();
  // Raft groups become idle a few seconds after they are bootstrapped.
  await sleep(IDLE_MS);
  const pids = pidsOf(cluster.brokers);
  const share = await percentOfCore(pids, IDLE_MS) / pids.length;
  const memory = Math.max(...pids.map((pid) => memoryMiB(pid)));
  const what = `a broker with ${formatInteger(IDLE_PARTITIONS)} idle partitions`;
  rows.push([`${what}: CPU time`, `${share.toFixed(1)} % of a core`]);
  rows.push([`${what}: memory`, `${memory} MiB`]);
  return rows;
}

if (import.meta.main) {
  const { minutes } = parseArgs(Deno.args, { string: ["minutes"], default: { minutes: "10" } });
  const rows: string[][] = [];
  for (const part of [idlePartitions, queueRestarts, storeRestarts]) {
    const found = await withHarness(part);
    console.error(found.map((row) => row.join(": ")).join("\n"));
    rows.push(...found);
  }
  await report(null, ["what", "figure"], rows);
  await withHarness((harness) => memoryUnderLoad(harness, Number(minutes)));
}
