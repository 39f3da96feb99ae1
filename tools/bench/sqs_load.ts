/**
 * This module generates the loads of `deno task bench sqs`. It sends unsigned requests of the JSON
 * dialect with `fetch`, because an SDK would use more CPU time than the servers.
 */

import { assertEquals } from "@std/assert";
import { eventually, nowMs, sleep } from "../harness/harness.ts";
import { callSqs, Unavailable } from "../harness/sqs_client.ts";
import { percentOfCore, spentMicros } from "./processor_time.ts";

export interface SqsServers {
  readonly addresses: readonly string[];
  readonly pids: readonly number[];
}

export interface Throughput {
  readonly perSecond: number;
  /** The CPU time for one message, of all servers together and of the client. */
  readonly serverMicros: number;
  readonly clientMicros: number;
}

export interface IdlePolls {
  /** Each server's share of a core. */
  readonly percents: number[];
  /** The number of polls that ended with a 503. */
  readonly unavailable: number;
  /** The time from sending one message to every queue at once until all have been received. */
  readonly burstMs: number;
}

interface Response {
  readonly QueueUrl: string;
  readonly Messages?: readonly { readonly ReceiptHandle: string }[];
  readonly Successful: readonly unknown[];
}

const LOOPS = 32;
const BATCH = 10;
const BODY = "x".repeat(100);
const ENTRIES = Array.from({ length: BATCH }, (_, at) => ({ Id: `m${at}`, MessageBody: BODY }));
const POLL_SECONDS = 20;
const SDK_ATTEMPTS = 3;

const call: (...request: Parameters<typeof callSqs>) => Promise<Response> = callSqs;

export async function createQueue({ addresses }: SqsServers, QueueName: string): Promise<string> {
  const Attributes = { VisibilityTimeout: "300" };
  for (let attempt = 1;; attempt += 1) {
    try {
      return (await call(addresses[0], "CreateQueue", { QueueName, Attributes })).QueueUrl;
    } catch (thrown) {
      if (!(thrown instanceof Unavailable) || attempt === SDK_ATTEMPTS) throw thrown;
    }
  }
}

/** Sends, receives and deletes messages for some time, and leaves the queue empty. */
export async function measureThroughput(
  { addresses, pids }: SqsServers,
  QueueUrl: string,
  forMs: number,
): Promise<Throughput> {
  const [startMs, servers, client] = [nowMs(), spentMicros(pids), spentMicros([Deno.pid])];
  let [sent, deleted] = [0, 0];
  const loop = async (address: string) => {
    while (nowMs() - startMs < forMs) {
      const { Successful } = await call(address, "SendMessageBatch", {
        QueueUrl,
        Entries: ENTRIES,
      });
      assertEquals(Successful.length, BATCH);
      sent += BATCH;
      // A loop asks only for as many messages as it has sent, so none waits at the end.
      for (let left = BATCH; left > 0;) {
        const count = await receiveAndDelete(address, QueueUrl, left);
        left -= count;
        deleted += count;
      }
    }
  };
  await Promise.all(
    Array.from({ length: LOOPS }, (_, at) => loop(addresses[at % addresses.length])),
  );
  assertEquals(deleted, sent);
  return {
    perSecond: 1_000 * deleted / (nowMs() - startMs),
    serverMicros: (spentMicros(pids) - servers) / deleted,
    clientMicros: (spentMicros([Deno.pid]) - client) / deleted,
  };
}

async function receiveAndDelete(address: string, QueueUrl: string, MaxNumberOfMessages: number) {
  const input = { QueueUrl, MaxNumberOfMessages, WaitTimeSeconds: POLL_SECONDS };
  const { Messages = [] } = await call(address, "ReceiveMessage", input);
  if (Messages.length === 0) throw new Error("Cannot receive a message that was sent");
  const Entries = Messages.map(({ ReceiptHandle }, at) => ({ Id: `m${at}`, ReceiptHandle }));
  const { Successful } = await call(address, "DeleteMessageBatch", { QueueUrl, Entries });
  assertEquals(Successful.length, Messages.length);
  return Messages.length;
}

/** Returns the percentage of a core that each server uses. */
export function percentsOfCore({ pids }: SqsServers, sampleMs: number): Promise<number[]> {
  return Promise.all(pids.map((pid) => percentOfCore([pid], sampleMs)));
}

/**
 * Keeps long polls open through the first server, and returns each server's share of a core while
 * all of them end once and are sent again. It fails unless each queue then delivers a message.
 */
export async function measureIdlePolls(
  servers: SqsServers,
  queues: readonly string[],
  polls: number,
): Promise<IdlePolls> {
  const [address] = servers.addresses;
  const stop = new AbortController();
  const failure = Promise.withResolvers<never>();
  const served = new Set<string>();
  let unavailable = 0;
  const count = (thrown: unknown) => {
    if (!(thrown instanceof Unavailable)) throw thrown;
    unavailable += 1;
  };
  const poll = async (QueueUrl: string) => {
    const input = { QueueUrl, MaxNumberOfMessages: BATCH, WaitTimeSeconds: POLL_SECONDS };
    while (true) {
      const response = await call(address, "ReceiveMessage", input, stop.signal).catch(count);
      if (response?.Messages !== undefined) served.add(QueueUrl);
    }
  };
  const measure = async () => {
    // Workers do not poll in step, so the starts are spread over the length of a poll.
    const startMs = nowMs();
    for (let at = 0; at < polls; at += 1) {
      const waitMs = startMs + 1_000 * POLL_SECONDS * at / polls - nowMs();
      if (waitMs > 0) await sleep(waitMs);
      poll(queues[at % queues.length]).catch(failure.reject);
    }
    const percents = await percentsOfCore(servers, 1_000 * POLL_SECONDS);
    const polled = queues.slice(0, polls);
    // The polls use most of the connections that the first server allows for one address.
    const other = servers.addresses.at(-1)!;
    const sentMs = nowMs();
    await Promise.all(
      polled.map((QueueUrl) => call(other, "SendMessage", { QueueUrl, MessageBody: BODY })),
    );
    await eventually("a message from every queue", () => served.size === polled.length || null);
    return { percents, unavailable, burstMs: nowMs() - sentMs };
  };
  return await Promise.race([measure(), failure.promise]).finally(() => stop.abort());
}
