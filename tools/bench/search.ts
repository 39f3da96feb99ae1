/**
 * This benchmark (`deno task bench search`) searches a history of a million jobs, and measures how
 * long other jobs take meanwhile. It writes the old entries directly, because running their jobs would
 * take most of its time.
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import type { Client, JobSearchFilter, Queue } from "../../lib/client/mod.ts";
import { encodeEntry, type HistoryMessage } from "../../lib/protocol/jobs/job_history.ts";
import { type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { terms } from "./checkpoints.ts";
import { formatInteger, report, spread } from "./figures.ts";
import { PAYLOAD, startServers } from "./job_queues.ts";
import { memoryMiB, spentMicros } from "./processor_time.ts";

const QUEUE = "hooks";
const FULL_JOBS = 1_000_000;
const DAY_MS = 86_400_000;
const ENTRIES_IN_FLIGHT = 5_000;
const RECENT_JOBS = 20;
/** A history is copied four times a second. */
const COPIED_AFTER_MS = 600;
const DELAY_SAMPLE_MS = 4_000;
const CROWD = 32;
/** Every batch has this text, but no job does, so all entries are decoded. */
const UNSCREENED = { text: "trilog-history" };

/** Returns the entry of an old job. Every hundredth has failed once. */
function entryOf(at: number, endedAtMs: number): HistoryMessage {
  const id = `order-${at}-paid`;
  const error = { attempt: 1, atMs: endedAtMs, worker: "w", message: "timeout", stack: null };
  const name = at === 0 ? "山田" : "Müller";
  return encodeEntry({
    summary: {
      group: QUEUE,
      topic: QUEUE,
      partition: 0,
      offset: FULL_JOBS + at,
      count: 1,
      raftGroupId: "p/1/0",
      id,
      state: "done",
      attempts: 1,
      enqueuedAtMs: endedAtMs,
      endedAtMs,
      endedAtLogMs: endedAtMs,
      sequence: at + 1,
      runMs: 5,
      successor: null,
      input: "kept",
      details: "kept",
    },
    key: utf8(`tenant-${at % 1_000}`),
    value: utf8(JSON.stringify({ to: `user${at}@example.com`, name, note: PAYLOAD.slice(50) })),
    details: {
      headers: [{ key: "trilog-id", value: utf8(id) }],
      result: '{"status":200}',
      errors: at % 100 === 0 ? [error] : [],
      steps: [],
      parent: null,
    },
  });
}

async function fillHistory(client: Client, count: number): Promise<void> {
  const producer = client.producer();
  const startMs = Date.now() - DAY_MS;
  for (let from = 0; from < count; from += ENTRIES_IN_FLIGHT) {
    const length = Math.min(ENTRIES_IN_FLIGHT, count - from);
    await Promise.all(Array.from({ length }, (_, at) => {
      const endedAtMs = startMs + Math.floor((from + at) / count * DAY_MS / 2);
      return producer.send(`${QUEUE}.history`, entryOf(from + at, endedAtMs));
    }));
  }
  await producer.stop();
}

/** Reads all pages of a search, or those until `isOver`, and returns the number of jobs. */
async function countAll(client: Client, filter: JobSearchFilter, isOver = () => false) {
  let [count, after] = [0, null as string | null];
  do {
    const page = await client.searchJobs({ ...filter, after });
    assertEquals(page.omissions, []);
    count += page.jobs.length;
    after = page.next;
  } while (after !== null && !isOver());
  return count;
}

/** Returns the times until the first page has a job that has just finished. */
async function findRecent(client: Client, queue: Queue<string, string>): Promise<number[]> {
  const ids = Array.from({ length: RECENT_JOBS }, (_, at) => `recent-${at}-paid`);
  for (const id of ids) await (await queue.add(PAYLOAD, { id })).result();
  await sleep(COPIED_AFTER_MS);
  const times = [];
  for (const id of ids) {
    const startMs = nowMs();
    const { jobs } = await client.searchJobs({ idPrefix: id });
    times.push(nowMs() - startMs);
    assertEquals(jobs.map((job) => job.id), [id]);
  }
  return times;
}

/** Returns the times from adding a job to its result, while some searches run without a pause. */
async function jobTimes(client: Client, queue: Queue<string, string>, searches: number) {
  const endMs = nowMs() + DELAY_SAMPLE_MS;
  const isOver = () => nowMs() >= endMs;
  const times: number[] = [];
  const runJobs = async () => {
    for (; !isOver(); await sleep(5)) {
      const startMs = nowMs();
      await (await queue.add(PAYLOAD)).result();
      times.push(nowMs() - startMs);
    }
  };
  const search = async () => {
    while (!isOver()) await countAll(client, UNSCREENED, isOver);
  };
  await Promise.all([runJobs(), ...Array.from({ length: searches }, search)]);
  return times;
}

async function measure(harness: Harness, count: number): Promise<(string | number)[][]> {
  const { servers, pids, client } = await startServers(harness);
  const queue = client.queue<string, string>(QUEUE, { history: true });
  const worker = queue.process(() => PAYLOAD);
  await worker.ready;
  await fillHistory(client, count);
  await servers.cluster.leadersSettled();
  const before = await terms(client);
  const rows = [[
    "a recent job by its id: median / worst ms",
    spread(await findRecent(client, queue), 1),
  ]];
  const searches: [string, JobSearchFilter][] = [
    ["the beginning of an id", { idPrefix: "order-0-" }],
    ["a text", { text: "USER0@example.com" }],
    ["a text without Latin letters", { text: "山田" }],
    ["an address", { address: `${QUEUE}/0/${FULL_JOBS}` }],
  ];
  for (const [title, filter] of searches) {
    const [startMs, startMicros] = [nowMs(), spentMicros(pids)];
    assertEquals(await countAll(client, filter), 1);
    const seconds = [(nowMs() - startMs) / 1e3, (spentMicros(pids) - startMicros) / 1e6];
    const name = `${formatInteger(count)} jobs by ${title}: s / s of CPU time`;
    rows.push([name, seconds.map((one) => one.toFixed(1)).join(" / ")]);
  }
  for (const searches of [0, 1, CROWD]) {
    const name = `a job's result during ${searches} searches: median / p99 ms`;
    rows.push([
      name.replace("1 searches", "1 search"),
      spread(await jobTimes(client, queue, searches), 0.99),
    ]);
  }
  const elections = (await terms(client)).queue - before.queue;
  const memory = Math.max(...pids.map((pid) => memoryMiB(pid)));
  await worker.stop();
  return [...rows, ["elections", elections], [
    "memory of a server",
    `${formatInteger(memory)} MiB`,
  ]];
}

if (import.meta.main) {
  const count = Number(parseArgs(Deno.args, { string: ["jobs"] }).jobs ?? FULL_JOBS);
  const rows = await withHarness((harness) => measure(harness, count));
  await report(null, ["what", "figure"], rows);
  console.log("The targets are 200 ms for a recent job, 5 s for a million jobs, and no election.");
}
