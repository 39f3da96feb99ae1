/** These tests check the HTTP routes of consumers, including retries and concurrent requests. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { deleteBefore } from "../../../lib/broker/retention/retention.ts";
import { batchWith } from "../../protocol/batch/support.ts";
import { Api } from "./api_fixture.ts";

/** Creates a topic with a producer, a consumer, and messages named by partition and number. */
async function filled(partitions: number, each: number) {
  const api = await Api.start({ cluster: { brokers: 3 } });
  await api.topic("t", partitions);
  const producer = await api.producer("t");
  for (let partition = 0; partition < partitions; partition += 1) {
    for (let at = 0; at < each; at += 1) {
      await api.produce("t", producer, `${partition}.${at}`, { partition });
    }
  }
  return { api, producer, consumer: await api.consumer("t") };
}

function leaderOf(api: Api, partition = 0) {
  return api.replicasOf("t", partition)[0];
}

/** Appends one batch with these values, as a producer of another protocol would. */
async function append(api: Api, values: readonly (Uint8Array | null)[]): Promise<void> {
  await api.sleep(1_000);
  await api.settle(leaderOf(api).replica.propose(batchWith(values.map((value) => ({ value })))));
}

Deno.test("a consumer of an unknown topic or partition cannot be registered", async () => {
  const api = await Api.start();
  await api.assertFails(404, "no_such_topic", "POST /consumer/register", { topic: "t" });
  await api.topic("t", 2);
  const response = await api.done("POST /consumer/register", { topic: "t", partition: 1 });
  assertEquals([response.consumer_id, response.partition_count], [1, 2]);
  const parameters = { topic: "t", partition: 2 };
  await api.assertFails(404, "no_such_partition", "POST /consumer/register", parameters);
});

Deno.test("a retried registration with a request id gets the original id", async () => {
  const api = await Api.start();
  await api.topic("t", 2);
  const register = (more: object) => api.done("POST /consumer/register", { topic: "t", ...more });
  const first = (await register({ request_id: "r" })).consumer_id;
  assertEquals((await register({ request_id: "r" })).consumer_id, first);
  assertNotEquals((await register({ request_id: "r", partition: 0 })).consumer_id, first);
  assertNotEquals((await register({})).consumer_id, first);
});

Deno.test("partitions are read round robin, empty ones are skipped, and the end is null", async () => {
  const { api, producer, consumer } = await filled(3, 2);
  await api.produce("t", producer, "1.2", { partition: 1 });
  const consumed = [];
  for (let at = 0; at < 7; at += 1) consumed.push(await api.consume("t", consumer));
  const messages = consumed.map((one) => one!.split(" ")[0]);
  assertEquals(messages, ["0.0", "1.0", "2.0", "0.1", "1.1", "2.1", "1.2"]);
  const { message, partition, offset, skipped } = await api.next("t", consumer);
  assertEquals([message, partition, offset, skipped], [null, null, null, undefined]);
  await api.produce("t", producer, "late", { partition: 2 });
  assertEquals(await api.consume("t", consumer), "late 2@2");
});

Deno.test("polling an empty topic writes nothing, unless the request has an id", async () => {
  const { api, consumer } = await filled(3, 0);
  const dequeues = () => api.client.asked.filter((one) => one.startsWith("broker.dequeue")).length;
  for (let at = 0; at < 5; at += 1) assertEquals(await api.consume("t", consumer), null);
  assertEquals(dequeues(), 0);
  assertEquals(await api.consume("t", consumer, { request_id: "r" }), null);
  assertEquals(dequeues(), 3);
});

Deno.test("each consumer has its own offset, starting at the first message", async () => {
  const { api, consumer } = await filled(2, 3);
  assertEquals((await api.drain("t", consumer)).length, 6);
  const late = await api.consumer("t");
  assertEquals((await api.drain("t", late)).sort(), ["0.0", "0.1", "0.2", "1.0", "1.1", "1.2"]);
});

Deno.test("a consumer reads only the partition that its registration or its request names", async () => {
  const { api, consumer } = await filled(2, 1);
  assertEquals(await api.consume("t", consumer, { partition: 1 }), "1.0 1@0");
  assertEquals(await api.consume("t", consumer, { partition: 1 }), null);
  const bound = await api.consumer("t", 1);
  assertEquals(await api.drain("t", bound), ["1.0"]);
  const parameters = { topic: "t", consumer_id: bound, partition: 0 };
  await api.assertFails(400, "invalid_argument", "GET /consumer/consume", parameters);
  await api.assertFails(400, "invalid_argument", "GET /size", parameters);
  const unknown = { topic: "t", consumer_id: consumer, partition: 2 };
  await api.assertFails(404, "no_such_partition", "GET /consumer/consume", unknown);
});

Deno.test("the size is the number of messages left, per partition and in total", async () => {
  const { api, consumer } = await filled(2, 2);
  const size = async (more: object = {}) => {
    const response = await api.done("GET /size", { topic: "t", consumer_id: consumer, ...more });
    return [response.size, response.partitions];
  };
  assertEquals(await size(), [4, { "0": 2, "1": 2 }]);
  await api.consume("t", consumer);
  assertEquals(await size(), [3, { "0": 1, "1": 2 }]);
  assertEquals(await size({ partition: 1 }), [2, { "1": 2 }]);
  await api.drain("t", consumer);
  assertEquals(await size(), [0, { "0": 0, "1": 0 }]);
});

Deno.test("a consumer id must exist and belong to the topic", async () => {
  const { api, consumer } = await filled(1, 1);
  await api.topic("u");
  for (const line of ["GET /consumer/consume", "GET /size"]) {
    const refused = (topic: string, consumer_id: number) =>
      api.refused(line, { topic, consumer_id });
    assertEquals(await refused("u", consumer), [400, "wrong_topic"]);
    assertEquals(await refused("none", consumer), [404, "no_such_topic"]);
    assertEquals(await refused("t", 99), [404, "no_such_consumer"]);
  }
});

Deno.test("a response that is lost inside the cluster loses no message", async () => {
  const { api, consumer } = await filled(2, 5);
  const seen: string[] = [];
  for (let at = 0; at < 10; at += 1) {
    api.client.repeated = 2;
    seen.push((await api.consume("t", consumer))!.split(" ")[0]);
  }
  assertEquals(seen.filter((one) => one.startsWith("0")), ["0.0", "0.1", "0.2", "0.3", "0.4"]);
  assertEquals(seen.filter((one) => one.startsWith("1")), ["1.0", "1.1", "1.2", "1.3", "1.4"]);
});

Deno.test("a retry with the same request id gets the same message, or the same empty result", async () => {
  const { api, producer, consumer } = await filled(3, 1);
  for (let request = 0; request < 3; request += 1) {
    const more = { request_id: `r${request}` };
    const first = await api.consume("t", consumer, more);
    await api.produce("t", producer, "later");
    assertEquals(await api.consume("t", consumer, more), first);
    assertEquals(await api.consume("t", consumer, more), first);
  }
  await api.drain("t", consumer);
  assertEquals(await api.consume("t", consumer, { request_id: "end" }), null);
  await api.produce("t", producer, "more");
  assertEquals(await api.consume("t", consumer, { request_id: "end" }), null);
  assertEquals((await api.consume("t", consumer, { request_id: "next" }))!.split(" ")[0], "more");
});

Deno.test("a retry gets its message even if partitions were added", async () => {
  const { api, producer, consumer } = await filled(2, 2);
  const first = await api.consume("t", consumer, { request_id: "r" });
  await api.addPartitions("t", 5);
  for (const partition of [2, 3, 4]) await api.produce("t", producer, "new", { partition });
  assertEquals(await api.consume("t", consumer, { request_id: "r" }), first);
  const rest: (string | null)[] = [];
  for (let at = 0; at < 7; at += 1) {
    rest.push(await api.consume("t", consumer, { request_id: `s${at}` }));
  }
  assertEquals(rest.filter((one) => one?.startsWith("new")).length, 3);
  assertEquals(rest[6], null);
});

Deno.test("the partition order of a request with an id depends only on that id", async () => {
  const asked = async (warmUp: number) => {
    const { api, consumer } = await filled(5, 0);
    for (let at = 0; at < warmUp; at += 1) await api.consume("t", consumer);
    api.client.asked.length = 0;
    await api.consume("t", consumer, { request_id: "r" });
    return api.client.asked.filter((one) => one.startsWith("broker.dequeue"));
  };
  const first = await asked(0);
  assertEquals(new Set(first).size, 5);
  assertEquals(await asked(3), first);
});

Deno.test("whichever responses are lost, a client that retries sees each message once, in order", async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const random = new Prng(seed);
    const { api, consumer } = await filled(3, 4);
    const seen: string[] = [];
    for (let request = 0;; request += 1) {
      const parameters = { topic: "t", consumer_id: consumer, request_id: `r${request}` };
      let response = null;
      while (response === null) {
        api.client.lostResponses = random.chance(0.4) ? 1 : 0;
        api.client.repeated = random.below(2);
        const got = await api.ask("GET /consumer/consume", parameters);
        if (got.status === "success") response = got;
        else assertEquals(got.code, "outcome_unknown");
      }
      api.client.lostResponses = 0;
      if (response.message === null) break;
      seen.push(response.message);
    }
    assertEquals(seen.length, 12, `seed ${seed}`);
    for (const partition of ["0", "1", "2"]) {
      const part = seen.filter((one) => one.startsWith(partition));
      assertEquals(part, ["0", "1", "2", "3"].map((at) => `${partition}.${at}`), `seed ${seed}`);
    }
  }
});

Deno.test("requests of one consumer run sequentially, and those of different consumers concurrently", async () => {
  const { api, consumer } = await filled(2, 20);
  const other = await api.consumer("t");
  const both = await Promise.all(
    [consumer, other].flatMap((id) =>
      Array.from({ length: 20 }, async () => [id, await api.consume("t", id)] as const)
    ),
  );
  for (const id of [consumer, other]) {
    const partitionRefs = both.filter(([one]) => one === id).map(([, message]) => message);
    assertEquals(new Set(partitionRefs).size, 20);
    assertEquals(partitionRefs[0]!.startsWith("0.0"), true, "in the order in which they came");
  }
});

Deno.test("an attempt that is delayed while the client continues at another manager consumes nothing", async () => {
  const { api, consumer } = await filled(1, 3);
  const other = api.another();
  const { isHeld, release } = api.client.holdNextDequeue();
  const parameters = { topic: "t", consumer_id: consumer, request_id: "a" };
  const late = api.refused("GET /consumer/consume", parameters);
  await isHeld;
  assertEquals(await other.consume("t", consumer, { request_id: "a" }), "0.0 0@0");
  assertEquals(await other.consume("t", consumer, { request_id: "b" }), "0.1 0@1");
  release();
  assertEquals(await late, [503, "unavailable"]);
  assertEquals(await other.consume("t", consumer, { request_id: "c" }), "0.2 0@2");
});

Deno.test("a retry at another manager while the first attempt is in flight gets the same message", async () => {
  const { api, consumer } = await filled(1, 3);
  const other = api.another();
  const { isHeld, release } = api.client.holdNextDequeue();
  const first = api.consume("t", consumer, { request_id: "a" });
  await isHeld;
  assertEquals(await other.consume("t", consumer, { request_id: "a" }), "0.0 0@0");
  release();
  assertEquals(await first, "0.0 0@0");
  assertEquals(await api.consume("t", consumer, { request_id: "b" }), "0.1 0@1");
});

Deno.test("too many requests of one consumer at once are refused, not queued without end", async () => {
  const { api, consumer } = await filled(1, 1);
  const parameters = { topic: "t", consumer_id: consumer };
  const responses = await Promise.all(
    Array.from({ length: 100 }, () => api.ask("GET /consumer/consume", parameters)),
  );
  const refused = responses.filter(({ status }) => status === "failure");
  assertEquals(new Set(refused.map(({ code }) => code)), new Set(["overloaded"]));
  assertEquals(refused.length, 35);
});

Deno.test("a request whose client has disconnected consumes no message", async () => {
  const { api, consumer } = await filled(1, 1);
  const gone = AbortSignal.abort();
  const parameters = { topic: "t", consumer_id: consumer };
  const [, code] = await api.refused("GET /consumer/consume", parameters, { signal: gone });
  assertEquals(code, "cancelled");
  assertEquals(api.client.asked.filter((one) => !one.startsWith("broker.produce")), []);
  assertEquals(await api.consume("t", consumer), "0.0 0@0");
});

Deno.test("a consumer that retention has overtaken continues at the first message and gets the skipped count", async () => {
  const { api, consumer } = await filled(1, 6);
  assertEquals(await api.consume("t", consumer, { request_id: "a" }), "0.0 0@0");
  await api.settle(deleteBefore(leaderOf(api), 4));
  for (let repeat = 0; repeat < 2; repeat += 1) {
    const response = await api.next("t", consumer, { request_id: "b" });
    assertEquals([response.message, response.offset, response.skipped], ["0.4", 4, 3]);
  }
  const next = await api.next("t", consumer);
  assertEquals([next.message, next.skipped], ["0.5", undefined]);
});

Deno.test("a retry whose message was deleted gets the next one, and so does a further retry", async () => {
  const { api, consumer } = await filled(1, 4);
  assertEquals(await api.consume("t", consumer, { request_id: "a" }), "0.0 0@0");
  await api.settle(deleteBefore(leaderOf(api), 2));
  for (let repeat = 0; repeat < 2; repeat += 1) {
    api.client.repeated = 1;
    const response = await api.next("t", consumer, { request_id: "a" });
    assertEquals([response.message, response.offset, response.skipped], ["0.2", 2, 2]);
  }
  assertEquals(await api.consume("t", consumer, { request_id: "b" }), "0.3 0@3");
});

Deno.test("a message that retention deletes before it is read is skipped", async () => {
  for (const more of [{ request_id: "a" }, {}]) {
    const { api, consumer } = await filled(1, 3);
    const partition = leaderOf(api);
    // The broker waits for its budget between taking an offset and reading its message.
    const { budget } = partition;
    partition.budget = {
      isExhausted: true,
      async waitForCapacity() {
        partition.budget = budget;
        await deleteBefore(partition, 1);
      },
    };
    const response = await api.next("t", consumer, more);
    assertEquals([response.message, response.skipped], ["0.1", 1]);
  }
});

Deno.test("messages that other producers put into one batch come one at a time", async () => {
  const { api, consumer } = await filled(1, 0);
  const messages = ["a", "b", "c", "d"];
  await append(api, messages.map((text) => utf8(text)));
  assertEquals(await api.drain("t", consumer), messages);
});

Deno.test("a value that is not text is also returned in base64", async () => {
  const { api, consumer } = await filled(1, 0);
  const values = [new Uint8Array([0xff, 0x41]), utf8("\ufeffé"), null];
  for (const value of values) await append(api, [value]);
  const consume = () => api.next("t", consumer);
  const binary = await consume();
  assertEquals([binary.message, binary.message_base64], ["\ufffdA", "/0E="]);
  const text = await consume();
  assertEquals([text.message, text.message_base64], ["\ufeffé", undefined]);
  assertEquals((await consume()).message, "", "null says that nothing is left");
  assertEquals((await consume()).message, null);
});

Deno.test("a deleted consumer leaves nothing behind", async () => {
  const { api, consumer } = await filled(2, 1);
  await api.drain("t", consumer);
  await api.done("DELETE /consumer", { consumer_id: consumer });
  assertEquals(api.metadata.consumers.size, 0);
  for (const partition of [0, 1]) {
    assertEquals(leaderOf(api, partition).machine.describe().consumers, []);
  }
  await api.assertFails(404, "no_such_consumer", "DELETE /consumer", { id: consumer });
});

Deno.test("after an interrupted deletion the consumer is refused, and the deletion can be finished", async () => {
  const { api, consumer } = await filled(1, 1);
  await api.consume("t", consumer);
  api.client.lostResponses = 1;
  const id = { consumer_id: consumer };
  await api.assertFails(503, "outcome_unknown", "DELETE /consumer", id);
  const parameters = { topic: "t", consumer_id: consumer };
  await api.assertFails(404, "no_such_consumer", "GET /consumer/consume", parameters);
  await api.done("DELETE /consumer", id);
  assert(!api.metadata.consumers.has(consumer));
});

Deno.test("the next message costs one partition request, and is correct if another manager came between", async () => {
  const { api, consumer } = await filled(1, 4);
  const other = api.another();
  const consume = async (manager: Api) => {
    const from = api.client.asked.length;
    const { message } = await manager.next("t", consumer);
    return [message, ...api.client.asked.slice(from).map((asked) => asked.split(" ")[0])];
  };
  const position = "broker.consumer_position";
  const dequeue = "broker.dequeue";
  assertEquals(await consume(api), ["0.0", position, dequeue]);
  assertEquals(await consume(api), ["0.1", dequeue]);
  assertEquals(await consume(other), ["0.2", position, dequeue]);
  assertEquals(await consume(api), ["0.3", dequeue, position, dequeue], "its turn was over");
  assertEquals(await consume(api), [null, dequeue], "the partition is known to be empty");
  assertEquals(await consume(api), [null, position], "which costs no step again");
});

Deno.test("a held message is returned until it is done, and a repeated `done` skips nothing", async () => {
  const { api, consumer } = await filled(1, 3);
  const base = { topic: "t", consumer_id: consumer };
  const consume = async (more: object) =>
    (await api.done("POST /consumer/consume", { ...base, ...more })).message;
  const done = (offset: number) => ({ done: { partition: 0, offset } });
  const hold = true;
  assertEquals([await consume({ hold }), await consume({ hold })], ["0.0", "0.0"]);
  for (const _ of [1, 2]) assertEquals(await consume({ hold, ...done(0) }), "0.1");
  assertEquals([await consume(done(1)), await consume(done(0))], [null, null]);
  await api.assertFails(400, "invalid_argument", "POST /consumer/consume", { ...base, ...done(3) });
  assertEquals([await consume({}), await consume({ hold })], ["0.2", null]);
});

Deno.test("`done` for a message that retention has deleted passes no other message", async () => {
  const { api, consumer } = await filled(1, 4);
  const request = { topic: "t", consumer_id: consumer, hold: true };
  assertEquals((await api.done("POST /consumer/consume", request)).offset, 0);
  await api.settle(deleteBefore(leaderOf(api), 2));
  const done = { partition: 0, offset: 0 };
  const { message, skipped } = await api.done("POST /consumer/consume", { ...request, done });
  assertEquals([message, skipped], ["0.2", 1]);
});
