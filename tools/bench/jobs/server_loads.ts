/** This module has the loads of ../builds.ts that measure the servers more than a library. */

import { assert } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import type { Client } from "../../../lib/client/mod.ts";
import { eventually, type Harness, nowMs, sleep } from "../../harness/harness.ts";
import { median } from "../figures.ts";
import { PAYLOAD, startServers } from "../job_queues.ts";
import { load } from "../load.ts";
import { startThreadMeter } from "../processor_time.ts";
import { createQueue, measureThroughput } from "../sqs_load.ts";
import { QUEUE_NAME, type Round, startWithQueue } from "./build_loads.ts";

const CONNECTIONS = 50;
const JOBS_PER_SECOND = 50;
/** The fractional parts of its multiples are spread evenly, so jobs keep no step with any timer. */
const GOLDEN_RATIO = 1.618;

/** Returns a function that gives the milliseconds of CPU time of all servers since this call. */
function meterOf(pids: readonly number[]): () => number {
  const meters = pids.map(startThreadMeter);
  return () => meters.reduce((sum, spentMs) => sum + spentMs(), 0);
}

/** Sends adds one after another. `fetch` would take nearly as much CPU time as the servers. */
async function postWhile(address: string, nextRequestId: () => string | null): Promise<void> {
  using connection = await Deno.connect(parseAddress(address));
  const buffer = new Uint8Array(4_096);
  for (let id; (id = nextRequestId()) !== null;) {
    const body = JSON.stringify({ json: PAYLOAD, request_id: id });
    const head = `POST /topics/${QUEUE_NAME}/messages HTTP/1.1\r\nHost: ${address}\r\n` +
      `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n`;
    await connection.write(utf8(head + body));
    let response = "";
    while (!response.endsWith("}\n")) {
      const count = await connection.read(buffer);
      assert(count !== null, `the connection closed after: ${response}`);
      response += displayText(buffer.subarray(0, count));
    }
    assert(response.startsWith("HTTP/1.1 200"), response);
  }
}

/**
 * The figures are the rate of adds with a `request_id`, and the servers' microseconds for each. The
 * rounds use each server in turn, because the leader's own HTTP API is the fastest.
 */
export async function httpAdds(
  harness: Harness,
  library: typeof Client,
  count: number,
): Promise<Round> {
  const { servers, pids } = await startWithQueue(harness, library);
  let sent = 0;
  return async () => {
    const [spentMs, startMs, firstId] = [meterOf(pids), nowMs(), sent];
    for (const [at, address] of servers.addresses.entries()) {
      const end = firstId + count * (at + 1) / servers.addresses.length;
      const nextRequestId = () => sent < end ? `request-${sent++}` : null;
      await Promise.all(
        Array.from({ length: CONNECTIONS }, () => postWhile(address, nextRequestId)),
      );
    }
    return [1_000 * count / (nowMs() - startMs), 1_000 * spentMs() / count];
  };
}

/** The figures are the servers' CPU time for a job, and the median time until its handler. */
export async function steadyJobs(
  harness: Harness,
  library: typeof Client,
  warmingJobs: number,
  count: number,
): Promise<Round> {
  const { pids, queue } = await startWithQueue(harness, library);
  const delaysMs: number[] = [];
  await queue.process((job) => delaysMs.push(nowMs() - job.data), { concurrency: 10 }).ready;
  for (let at = 0; at < warmingJobs; at += 1) await (await queue.add(nowMs())).result();
  return async () => {
    delaysMs.length = 0;
    const [spentMs, startMs] = [meterOf(pids), nowMs()];
    const added = [];
    for (let at = 0; at < count; at += 1) {
      const dueMs = startMs + (at + at * GOLDEN_RATIO % 1 / 2) * 1_000 / JOBS_PER_SECOND;
      await sleep(Math.max(0, dueMs - nowMs()));
      added.push(queue.add(nowMs()));
    }
    await Promise.all(added);
    await eventually("all jobs have run", () => delaysMs.length >= count || null);
    return [spentMs() / count, median(delaysMs)];
  };
}

/** The figures are one producer's rate of messages of 100 B, and the CPU time of both sides. */
export async function bulkMessages(
  harness: Harness,
  library: typeof Client,
  count: number,
): Promise<Round> {
  const { bootstrap, pids } = await startWithQueue(harness, library);
  return async () => {
    const meters = [pids, [Deno.pid]].map(meterOf);
    const startMs = nowMs();
    await load(bootstrap, QUEUE_NAME, 100, (sent) => sent >= count, library);
    const perSecond = 1_000 * count / (nowMs() - startMs);
    return [perSecond, ...meters.map((spentMs) => 1_000 * spentMs() / count)];
  };
}

/** The figure is the rate at which messages are sent, received and deleted. */
export async function sqsMessages(
  harness: Harness,
  library: typeof Client,
  forMs: number,
): Promise<Round> {
  const { servers: { addresses }, pids } = await startServers(harness, library);
  const url = await createQueue({ addresses, pids }, QUEUE_NAME);
  return async () => [(await measureThroughput({ addresses, pids }, url, forMs)).perSecond];
}
