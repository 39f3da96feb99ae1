/**
 * This script (`deno task reference`) is the reference run of the HTTP API. It uses five brokers,
 * three managers, five producers that send prepared log files, and three consumers. One consumer
 * reads all three topics and the others read two each. All clients run concurrently while servers
 * are killed and restarted. Every consumer must receive exactly the lines of its topics, in order
 * within each partition.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { RetryingClient, sendRequest } from "../http_client.ts";
import { eventually, nowMs, sleep, withHarness } from "../../../tools/harness/harness.ts";
import { QueueCluster, type Server } from "../../../tools/harness/queue_cluster.ts";

const TOPICS = ["ENGINE", "FRONT", "BACK"];
const PARTITIONS: Readonly<Record<string, number>> = { ENGINE: 3, FRONT: 2, BACK: 1 };
const CONSUMED = [TOPICS, ["ENGINE", "FRONT"], ["FRONT", "BACK"]];
const LEVELS = ["INFO", "DEBUG", "ERROR"];
const PRODUCERS = 5;

export interface ReferenceOptions {
  /** The number of lines in each producer's log file. */
  readonly lines: number;
  /**
   * The number of servers to kill with SIGKILL and restart. The run may finish after only two
   * kills.
   */
  readonly kills: number;
  /** The time for which a killed server stays down. */
  readonly downtimeMs: number;
}

interface Consumed {
  readonly topic: string;
  readonly message: string;
  readonly partition: number;
  readonly offset: number;
}

/**
 * Returns lines of the form `HH:MM:SS LEVEL TEXT TOPIC`. The text names the producer and the line
 * number, so every line is unique.
 */
function logFile(producer: number, lines: number): string {
  return Array.from({ length: lines }, (_, at) => {
    const time = [10 + Math.floor(at / 3_600), Math.floor(at / 60) % 60, at % 60]
      .map((part) => String(part).padStart(2, "0")).join(":");
    const level = LEVELS[(at + producer) % LEVELS.length];
    // Choose topics irregularly, so that the producers do not run in lockstep.
    const topic = TOPICS[(at * 7 + Math.floor(at / 5) + producer) % TOPICS.length];
    return `${time} ${level} event ${at} of producer ${producer} ${topic}\n`;
  }).join("");
}

function topicOf(line: string): string {
  return line.slice(line.lastIndexOf(" ") + 1);
}

/** Sends each line to the topic that its last field names. The last line waits for `disturbed`. */
async function produceFile(
  client: RetryingClient,
  path: string,
  disturbed: () => Promise<unknown>,
): Promise<void> {
  const lines = Deno.readTextFileSync(path).trimEnd().split("\n");
  const ids = new Map<string, number>();
  for (const topic of TOPICS) {
    const request = { topic, request_id: path };
    ids.set(topic, (await client.sendWithRetries("POST /producer/register", request)).producer_id);
  }
  for (const [at, message] of lines.entries()) {
    if (at === lines.length - 1) await disturbed();
    const topic = topicOf(message);
    const request = { topic, producer_id: ids.get(topic), message, request_id: `${at}` };
    await client.sendWithRetries("POST /producer/produce", request);
  }
}

/** Consumes from the topics in rotation until all producers are done and no messages remain. */
async function consumeTopics(
  client: RetryingClient,
  name: string,
  topics: readonly string[],
  producersDone: () => boolean,
): Promise<Consumed[]> {
  const consumed: Consumed[] = [];
  const ids = new Map<string, number>();
  for (const topic of topics) {
    const request = { topic, request_id: name };
    ids.set(topic, (await client.sendWithRetries("POST /consumer/register", request)).consumer_id);
  }
  for (let request = 0;; request += 1) {
    // Check this before consuming, so that a message that arrives in between is not missed.
    const last = producersDone();
    let any = false;
    for (const topic of topics) {
      const parameters = { topic, consumer_id: ids.get(topic), request_id: `${request}` };
      const answer = await client.sendWithRetries("GET /consumer/consume", parameters);
      const { message, partition, offset } = answer;
      if (message === null) continue;
      any = true;
      consumed.push({ topic, message, partition, offset });
    }
    if (last && !any) return consumed;
    if (!any) await sleep(20);
  }
}

/** Kills and restarts servers one at a time, alternating between the kinds of servers. */
async function injectFaults(
  cluster: QueueCluster,
  options: ReferenceOptions,
  killed: string[],
  over: () => boolean,
): Promise<void> {
  const turn = (servers: readonly Server[], at: number) => servers[at % servers.length];
  while (killed.length < options.kills && !over()) {
    const at = killed.length;
    const victim = at % 2 === 0
      ? turn(cluster.brokers, at / 2)
      : at % 4 === 1
      ? await cluster.leadingManager()
      : turn(cluster.managers, (at - 1) / 2);
    await victim.process.kill();
    killed.push(victim.id);
    await sleep(options.downtimeMs);
    await cluster.restarted(victim);
    await cluster.ready();
  }
}

function assertExact(consumed: readonly Consumed[], topics: readonly string[], lines: string[]) {
  const expected = lines.filter((line) => topics.includes(topicOf(line)));
  assertEquals(consumed.map(({ message }) => message).sort(), expected.sort());
  for (const topic of topics) {
    for (let partition = 0; partition < PARTITIONS[topic]; partition += 1) {
      const part = consumed.filter((one) => one.topic === topic && one.partition === partition);
      assertEquals(part.map(({ offset }) => offset), part.map((_, at) => at), "dense, in order");
      assertProducersInOrder(part);
    }
  }
}

/** Asserts that the lines of each producer arrive in the order of its file. */
function assertProducersInOrder(part: readonly Consumed[]): void {
  const last = new Map<string, number>();
  for (const { message } of part) {
    const [, at, producer] = /event (\d+) of producer (\d+)/.exec(message)!;
    assertEquals(Number(at) > (last.get(producer) ?? -1), true, message);
    last.set(producer, Number(at));
  }
}

/** Performs the run, and throws if any consumer did not receive exactly its lines. */
export function runReference(options: ReferenceOptions) {
  return withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness, { brokers: 5, http: true });
    const directory = harness.temporaryDirectory();
    const files = Array.from({ length: PRODUCERS }, (_, at) => join(directory, `log_${at}.txt`));
    files.forEach((file, at) => Deno.writeTextFileSync(file, logFile(at, options.lines)));
    const managers = cluster.managers.map(({ http }) => http!);
    for (const name of TOPICS) {
      await sendRequest(managers[0], "POST /topics", {
        name,
        number_of_partitions: PARTITIONS[name],
      });
    }
    const startMs = nowMs();
    let done = false;
    const killed: string[] = [];
    // On a fast machine, all lines would otherwise be sent before the first server has restarted.
    const disturbed = () => eventually("a kill of each kind", () => killed.length >= 2);
    const producing = Promise.all(
      files.map((file, at) => produceFile(new RetryingClient(managers, at), file, disturbed)),
    ).finally(() => done = true);
    const consuming = CONSUMED.map((topics, at) =>
      consumeTopics(new RetryingClient(managers, at), `consumer ${at}`, topics, () => done)
    );
    const disturbing = injectFaults(cluster, options, killed, () => done);
    const [consumed] = await Promise.all([Promise.all(consuming), disturbing, producing]);
    const lines = files.flatMap((file) => Deno.readTextFileSync(file).trimEnd().split("\n"));
    consumed.forEach((part, at) => assertExact(part, CONSUMED[at], lines));
    return {
      produced: lines.length,
      /** The number of messages that each consumer received. */
      consumed: consumed.map(({ length }) => length),
      killed,
      seconds: (nowMs() - startMs) / 1_000,
    };
  });
}

if (import.meta.main) {
  const figures = await runReference({ lines: 1_000, kills: 20, downtimeMs: 1_000 });
  const { produced, consumed, killed, seconds } = figures;
  console.log(`produced ${produced} lines in ${seconds.toFixed(0)} s`);
  console.log(`killed and started again: ${killed.join(" ")}`);
  CONSUMED.forEach((topics, at) =>
    console.log(`consumer ${at} has exactly the ${consumed[at]} lines of ${topics.join(", ")}`)
  );
}
