/** These tests check the route that sends messages and jobs without a registration. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { type Fields, RestWorld, SEND, WORK } from "./rest_world.ts";

const addressesOf = ({ results }: Fields) => results.map(({ address }: Fields) => address);

Deno.test("a message has a JSON, text or binary body, a key, headers, an id and a delay", () =>
  RestWorld.run({}, async (world) => {
    const json = '{"to":"Zoë","order":12345678901234567891}';
    const first = await world.ok(SEND, `{"json":${json},"key":"k","headers":{"__proto__":"v"}}`);
    assertEquals(first, { address: "mail/0/0", partition: 0, offset: 0, duplicate: false });
    const messages = [{ json: null }, { json: "a" }, { text: "" }, { base64: "/wA=" }];
    await world.ok(SEND, { messages: [...messages, { text: "t", id: "w-1", delay_seconds: 9.5 }] });
    await world.sleep(1_000);
    const jobs = await world.take();
    assertEquals(jobs.map(({ message }) => message), [json, "null", '"a"', "", "\ufffd\0"]);
    assertEquals([jobs[0].key, Object.entries(jobs[0].headers)], ["k", [["__proto__", "v"]]]);
    assertEquals(jobs[4].message_base64, "/wA=");
    assertEquals(await world.take(), []);
    const [late] = (await world.ok(`POST ${WORK}/take`, { wait_seconds: 20 })).jobs;
    assertEquals([late.address, late.id], ["mail/0/5", "w-1"]);
  }));

Deno.test("a repeated request stores nothing twice, even if a leader dies in between", () =>
  RestWorld.run({ partitions: 3 }, async (world) => {
    const messages = Array.from({ length: 100 }, (_, at) => ({
      json: at,
      ...at % 2 === 0 && { key: `k${at % 10}` },
      ...at % 7 === 0 && { id: `id${at}`, delay_seconds: 0.001 },
    }));
    const first = await world.ok(SEND, { messages, request_id: "r" });
    assertEquals(new Set(addressesOf(first)).size, 100);
    const offsetsOfKey = first.results.filter((_: Fields, at: number) => at % 10 === 0)
      .map(({ offset }: Fields) => offset);
    assertEquals(offsetsOfKey, offsetsOfKey.toSorted((a: number, b: number) => a - b));
    world.killLeader("mail", 0);
    assertEquals(await world.ok(SEND, { messages, request_id: "r" }), first);
    const sameId = await world.ok(SEND, { text: "other", id: "id7" });
    assertEquals([sameId.duplicate, sameId.address], [true, first.results[7].address]);
  }));

Deno.test("a request id does not swallow another program's different message", () =>
  RestWorld.run({}, async (world) => {
    const offsetOf = async (body: object) => (await world.ok(SEND, body)).offset;
    assertEquals(await offsetOf({ text: "a", request_id: 1 }), 0);
    assertEquals(await offsetOf({ text: "b", request_id: 1 }), 1);
    assertEquals(await offsetOf({ request_id: "1", text: "a" }), 0);
    assertEquals([await offsetOf({ text: "a" }), await offsetOf({ text: "a" })], [2, 3]);
  }));

Deno.test("a job's own request id recognises it in another batch, after its id has expired", () =>
  RestWorld.run({}, async (world) => {
    const job = { text: "a", id: "a", unique_for_seconds: 0.001, request_id: "row" };
    const addressOf = async (...messages: object[]) =>
      addressesOf(await world.ok(SEND, { messages })).at(-1);
    const first = await addressOf(job);
    world.killLeader("mail", 0);
    assertEquals(await addressOf({ text: "other" }, { ...job, expires_in_seconds: 60 }), first);
    assert(await addressOf({ ...job, request_id: "another row" }) !== first);
    assert(await addressOf({ ...job, id: "b" }) !== first);
  }));

Deno.test("an invalid message refuses its whole batch, and the error names it", () =>
  RestWorld.run({}, async (world) => {
    const refused: [object, string][] = [
      [{}, "messages[1].json: it is missing; give json, text or base64"],
      [{ text: "a", json: 1 }, "messages[1].text: it cannot be combined with json"],
      [{ text: "a", delay: 5 }, "did you mean delay_seconds?"],
      [{ text: "a", delay_seconds: "5" }, "messages[1].delay_seconds: it must be a number"],
      [{ text: "a", delay_seconds: -1 }, "messages[1].delay_seconds"],
      [{ text: "a", delay_seconds: 1e10 }, "from 0 to 3155760000"],
      [{ text: "a", unique_for_seconds: 5 }, "no effect without id"],
      [{ text: "a", request_id: "r" }, "no effect without id"],
      [{ text: "a", id: "é".repeat(300) }, "(in messages[1])"],
      [{ text: "\ud800" }, "not valid Unicode"],
      [{ base64: "QQ" }, "base64 with padding"],
      [{ json: JSON.parse("[".repeat(101) + "]".repeat(101)) }, "nested more than 100"],
      [{ text: "x".repeat(2 ** 20 + 1) }, "(in messages[1])"],
    ];
    for (const [message, reason] of refused) {
      const response = await world.ask(SEND, { messages: [{ text: "valid" }, message] });
      assert([400, 413].includes(response.http), reason);
      assertStringIncludes(response.message, reason);
    }
    const one = { text: "a" };
    for (const messages of [[], Array(101).fill(one)]) {
      assertEquals(await world.refusal(SEND, { messages }), "400 invalid_argument");
    }
    const withDelay = { messages: [one], delay_seconds: 60 };
    assertEquals(await world.refusal(SEND, withDelay), "400 invalid_argument");
    assertEquals(await world.refusal(SEND, { json: Array(50_001).fill(0) }), "400 malformed");
    assertEquals(await world.refusal("POST /topics/nothing/messages", one), "404 no_such_topic");
    assertEquals((await world.ok(SEND, { json: Array(40_000).fill(0) })).offset, 0);
  }));

Deno.test("a batch may exceed one record batch, and a delay may not exceed the retention", () =>
  RestWorld.run({}, async (world) => {
    const messages = Array(3).fill({ text: "x".repeat(600_000) });
    const addresses = ["mail/0/0", "mail/0/1", "mail/0/2"];
    assertEquals(addressesOf(await world.ok(SEND, { messages })), addresses);
    await world.ok("PATCH /topics/mail", { retention_seconds: 3_600 });
    const { message } = await world.ask(SEND, { text: "a", delay_seconds: 7_200 });
    assertStringIncludes(message, "may be deleted before it is due");
  }));

Deno.test("a batch fails if only some of its messages are stored, and reports each one", () =>
  RestWorld.run({ partitions: 2 }, async (world) => {
    world.api.client.interceptLeaderRequests((send) => (route, method, ...rest) =>
      method.name === "broker.produce" && route.raftGroupId.endsWith("/1")
        ? Promise.reject(new TrilogError("storage_full", "Cannot store it: the disk is full"))
        : send(route, method, ...rest)
    );
    const messages = [..."abcdef"].map((key) => ({ text: "a", key }));
    const { code, results } = await world.ask(SEND, { messages });
    assertEquals(code, "storage_full");
    const statuses = results.map(({ status }: Fields) => status);
    assertEquals([statuses.length, new Set(statuses)], [6, new Set(["success", "failure"])]);
  }));
