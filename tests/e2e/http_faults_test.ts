import { assert, assertEquals } from "@std/assert";
import { ask, PersistentClient } from "./http_client.ts";
import { eventually, processes, sleep, startingWith } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

const topic = "t";

type Consumed = { message: string; partition: number; offset: number };

/** One message after the other, each request under an id of its own and repeated as it must be. */
class Course {
  readonly consumed: Consumed[] = [];
  readonly messages: string[] = [];
  private requests = 0;

  constructor(
    private readonly client: PersistentClient,
    private readonly producer: number,
    private readonly consumer: number,
  ) {}

  /** Produces so many messages, then consumes so many. */
  async step(produced: number, consumed: number): Promise<void> {
    for (let at = 0; at < produced; at += 1) await this.produce(`m${this.messages.length}`);
    for (let at = 0; at < consumed; at += 1) assert(await this.consume() !== null);
  }

  /** Consumes the rest, and demands that each message has come once. */
  async finish(): Promise<void> {
    while (await this.consume() !== null);
    assertExact(this.consumed, this.messages);
  }

  private async produce(message: string): Promise<void> {
    this.messages.push(message);
    const parameters = { topic, producer_id: this.producer, message, request_id: this.newId() };
    const first = await this.client.done("POST /producer/produce", parameters);
    const again = await this.client.done("POST /producer/produce", parameters);
    assertEquals([again.partition, again.offset], [first.partition, first.offset]);
  }

  /** The next message, asked for twice. */
  private async consume(): Promise<string | null> {
    const parameters = { topic, consumer_id: this.consumer, request_id: this.newId() };
    const first = await this.client.done("GET /consumer/consume", parameters);
    const again = await this.client.done("GET /consumer/consume", parameters);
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

const withCourse = startingWith(async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true });
  const client = new PersistentClient(cluster.managers.map(({ http }) => http!));
  await client.done("POST /topics", { name: topic, number_of_partitions: 2 });
  const named = (request_id: string) => ({ topic, request_id });
  const { producer_id } = await client.done("POST /producer/register", named("producer"));
  const { consumer_id } = await client.done("POST /consumer/register", named("consumer"));
  return { cluster, course: new Course(client, producer_id, consumer_id) };
});

/** Each message once, in the order of each partition. */
function assertExact(consumed: readonly Consumed[], messages: readonly string[]): void {
  assertEquals(consumed.map(({ message }) => message).sort(), [...messages].sort());
  for (const wanted of [0, 1]) {
    const part = consumed.filter(({ partition }) => partition === wanted);
    assertEquals(part.map(({ offset }) => offset), part.map((_, at) => at));
  }
}

withCourse.test("kill -9 of any manager or broker between requests loses and repeats nothing", async ({ cluster, course }) => {
  const step = () => course.step(3, 2);
  await step();
  for (const victim of cluster.servers) {
    await victim.process.kill();
    await step();
    await cluster.restarted(victim);
    await cluster.ready();
    await step();
  }
  await course.finish();
});

withCourse.test("servers that are stopped for a while (SIGSTOP) lose and repeat no message", async ({ cluster, course }) => {
  const step = () => course.step(2, 1);
  await step();
  // The client talks to the first manager: another one leads, or only follows.
  const [, ...managers] = cluster.managers;
  const leaders = [await cluster.leader(topic), await cluster.leader(topic, 1)];
  for (const victim of [...leaders, ...managers]) {
    victim.process.signal("SIGSTOP");
    await step();
    victim.process.signal("SIGCONT");
    await step();
  }
  await course.finish();
});

processes.test("an impatient client that turns from manager to manager sees each message once", async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true });
  await cluster.createTopic(topic, 2);
  const messages = Array.from({ length: 250 }, (_, at) => `m${at}`);
  await cluster.done(["produce", topic, "--batch-size", "1KiB"], `${messages.join("\n")}\n`);
  const managers = cluster.managers.map(({ http }) => http!);
  const { consumer_id } = await new PersistentClient(managers).done("POST /consumer/register", {
    topic,
  });
  // Shorter than a failover, and now and then than an answer: attempts are left behind.
  const client = new PersistentClient(managers, 0, 30);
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
      const answer = await client.done("GET /consumer/consume", parameters);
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

withCourse.test("registrations, offsets and messages survive kill -9 of everything at once", async ({ cluster, course }) => {
  await course.step(5, 3);
  await cluster.crashAll();
  await course.step(1, 0);
  await course.finish();
  const { http } = cluster.managers[0];
  const { producer_id } = await ask(http!, "POST /producer/register", { topic });
  assertEquals(producer_id, 2, "numbers go on where they were");
});

processes.test("a consumer behind the retention limit goes on and learns how much it missed", async (harness) => {
  const brokerFlags = ["--segment-bytes", "64KiB"];
  const cluster = await QueueCluster.started(harness, { http: true, brokerFlags });
  await cluster.done(["topic", "create", topic, "--retention-bytes", "128KiB"]);
  const [{ http }] = cluster.managers;
  const { consumer_id } = await ask(http!, "POST /consumer/register", { topic });
  const line = "x".repeat(1_000);
  await cluster.done(["produce", topic], `first\n${`${line}\n`.repeat(100)}`);
  const client = new PersistentClient([http!]);
  const consume = (request_id: string) =>
    client.done("GET /consumer/consume", { topic, consumer_id, request_id });
  assertEquals((await consume("1")).message, "first");
  await cluster.done(["produce", topic, "--batch-size", "4KiB"], `${line}\n`.repeat(900));
  const start = await eventually("retention to drop messages", async () => {
    const { partitions } = await cluster.json("topic", "describe", topic);
    return partitions[0].startOffset > 1 ? partitions[0].startOffset : null;
  });
  // A further round of retention would have the consumer miss more.
  await cluster.done(["topic", "alter", topic, "--retention-bytes", "1GiB"]);
  const answer = await consume("2");
  assert(answer.offset >= start, answer.text);
  assertEquals([answer.message, answer.skipped], [line, answer.offset - 1]);
  const next = await consume("3");
  assertEquals([next.offset, next.skipped], [answer.offset + 1, undefined]);
});
