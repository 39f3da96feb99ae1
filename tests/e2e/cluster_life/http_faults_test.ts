/** These tests check that HTTP clients neither lose nor duplicate messages while servers fail. */

import { sweepSize } from "../../runner/sweeps.ts";
import { assert, assertEquals } from "@std/assert";
import { RetryingClient, sendRequest } from "../http_client.ts";
import { eventually, processes, sleep, startingWith } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

const topic = "t";

type Consumed = { message: string; partition: number; offset: number };

/**
 * Produces and consumes one message at a time. Each request has its own id and is retried as
 * needed.
 */
class Workload {
  readonly consumed: Consumed[] = [];
  readonly messages: string[] = [];
  private requests = 0;

  constructor(
    private readonly client: RetryingClient,
    private readonly producer: number,
    private readonly consumer: number,
  ) {}

  /** Produces `produced` messages and then consumes `consumed` messages. */
  async step(produced: number, consumed: number): Promise<void> {
    for (let at = 0; at < produced; at += 1) await this.produce(`m${this.messages.length}`);
    for (let at = 0; at < consumed; at += 1) assert(await this.consume() !== null);
  }

  /** Consumes the remaining messages and asserts that each message arrived once. */
  async finish(): Promise<void> {
    while (await this.consume() !== null);
    assertExact(this.consumed, this.messages);
  }

  private async produce(message: string): Promise<void> {
    this.messages.push(message);
    const parameters = { topic, producer_id: this.producer, message, request_id: this.newId() };
    const first = await this.client.sendWithRetries("POST /producer/produce", parameters);
    const again = await this.client.sendWithRetries("POST /producer/produce", parameters);
    assertEquals([again.partition, again.offset], [first.partition, first.offset]);
  }

  /** Returns the next message. It sends the request twice to check that a retry is harmless. */
  private async consume(): Promise<string | null> {
    const parameters = { topic, consumer_id: this.consumer, request_id: this.newId() };
    const first = await this.client.sendWithRetries("GET /consumer/consume", parameters);
    const again = await this.client.sendWithRetries("GET /consumer/consume", parameters);
    const { message, partition, offset } = first;
    assertEquals([again.message, again.partition, again.offset], [message, partition, offset]);
    if (message !== null) this.consumed.push({ message, partition, offset });
    return message;
  }

  private newId(): string {
    this.requests += 1;
    return `request-${this.requests}`;
  }
}

const withWorkload = startingWith(async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true });
  const client = new RetryingClient(cluster.managers.map(({ http }) => http!));
  await client.sendWithRetries("POST /topics", { name: topic, number_of_partitions: 2 });
  const named = (request_id: string) => ({ topic, request_id });
  const { producer_id } = await client.sendWithRetries(
    "POST /producer/register",
    named("producer"),
  );
  const { consumer_id } = await client.sendWithRetries(
    "POST /consumer/register",
    named("consumer"),
  );
  return { cluster, course: new Workload(client, producer_id, consumer_id) };
});

/** Asserts that each message arrived once, and in order within its partition. */
function assertExact(consumed: readonly Consumed[], messages: readonly string[]): void {
  assertEquals(consumed.map(({ message }) => message).sort(), [...messages].sort());
  for (const expected of [0, 1]) {
    const part = consumed.filter(({ partition }) => partition === expected);
    assertEquals(part.map(({ offset }) => offset), part.map((_, at) => at));
  }
}

withWorkload.test("kill -9 of any manager or broker, or of all at once, loses and duplicates nothing", async ({ cluster, course: workload }) => {
  const step = () => workload.step(2, 1);
  await step();
  for (const victim of cluster.servers) {
    await victim.process.kill();
    await step();
    await cluster.restarted(victim);
    await cluster.ready();
    await step();
  }
  await cluster.crashAll();
  await step();
  await workload.finish();
  const { http } = cluster.managers[0];
  const { producer_id } = await sendRequest(http!, "POST /producer/register", { topic });
  assertEquals(producer_id, 2, "numbers go on where they were");
});

withWorkload.test("servers that are suspended for a while (SIGSTOP) lose and duplicate no message", async ({ cluster, course: workload }) => {
  const step = () => workload.step(2, 1);
  await step();
  // The client uses the first manager. Each of the other managers may be the leader or a follower.
  const [, ...managers] = cluster.managers;
  const leaders = [await cluster.leader(topic), await cluster.leader(topic, 1)];
  for (const victim of [...leaders, ...managers]) {
    victim.process.signal("SIGSTOP");
    await step();
    victim.process.signal("SIGCONT");
    await step();
  }
  await workload.finish();
});

processes.test("a client with a short timeout that switches between managers sees each message once", async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true });
  await cluster.createTopic(topic, 2);
  const messages = Array.from(
    { length: sweepSize({ sample: 40, full: 250 }) },
    (_, at) => `m${at}`,
  );
  await cluster.runOk(["produce", topic, "--batch-size", "1KiB"], `${messages.join("\n")}\n`);
  const managers = cluster.managers.map(({ http }) => http!);
  const { consumer_id } = await new RetryingClient(managers).sendWithRetries(
    "POST /consumer/register",
    {
      topic,
    },
  );
  // The timeout is shorter than a failover and than some responses, so attempts are abandoned in
  // flight.
  const client = new RetryingClient(managers, 0, 30);
  let over = false;
  const disturbing = (async () => {
    for (let at = 0; !over; at += 1) {
      const victim = at % 2 === 0
        ? await cluster.leader(topic, at % 4 / 2)
        : cluster.managers[(at - 1) / 2 % 3];
      victim.process.signal("SIGSTOP");
      await sleep(400);
      victim.process.signal("SIGCONT");
      await sleep(100);
    }
  })();
  const consumed: Consumed[] = [];
  try {
    for (let request = 0;; request += 1) {
      const parameters = { topic, consumer_id, request_id: `${request}` };
      const answer = await client.sendWithRetries("GET /consumer/consume", parameters);
      const { message, partition, offset } = answer;
      if (message === null) break;
      consumed.push({ message, partition, offset });
    }
  } finally {
    over = true;
    await disturbing;
  }
  assertExact(consumed, messages);
});

processes.test("a consumer behind the retention limit continues and is told how many messages it missed", async (harness) => {
  const cluster = await QueueCluster.oneServer(harness, "--segment-bytes", "64KiB");
  await cluster.runOk(["topic", "create", topic, "--retention-bytes", "128KiB"]);
  const http = cluster.bootstrap;
  const { consumer_id } = await sendRequest(http, "POST /consumer/register", { topic });
  const line = "x".repeat(1_000);
  await cluster.runOk(["produce", topic], `first\n${`${line}\n`.repeat(100)}`);
  const client = new RetryingClient([http]);
  const consume = (request_id: string) =>
    client.sendWithRetries("GET /consumer/consume", { topic, consumer_id, request_id });
  assertEquals((await consume("1")).message, "first");
  await cluster.runOk(["produce", topic, "--batch-size", "4KiB"], `${line}\n`.repeat(900));
  const start = await eventually("retention to drop messages", async () => {
    const { partitions } = await cluster.json("topic", "describe", topic);
    return partitions[0].startOffset > 1 ? partitions[0].startOffset : null;
  });
  // Raise the limit, because another retention pass would make the consumer miss more.
  await cluster.runOk(["topic", "alter", topic, "--retention-bytes", "1GiB"]);
  const answer = await consume("2");
  assert(answer.offset >= start, answer.text);
  assertEquals([answer.message, answer.skipped], [line, answer.offset - 1]);
  const next = await consume("3");
  assertEquals([next.offset, next.skipped], [answer.offset + 1, undefined]);
});
