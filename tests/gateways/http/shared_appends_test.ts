/** These tests check that concurrent HTTP requests share appends, and still get their own answers. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { intercept } from "../../client/appends.ts";
import { RestWorld, SEND } from "./rest_world.ts";

const range = (length: number) => Array.from({ length }, (_, at) => at);
const sendAll = (world, bodies, line = SEND) =>
  Promise.all(bodies.map((body) => world.ask(line, body)));
/** The client through which the API reaches the partitions. */
const clientOf = (world) => world.api.client;

function leaderOf(world, topic = "mail") {
  return world.cluster.deployment.brokers.map(({ broker }) => broker?.servedReplica(topic, 0))
    .find((served) => served?.replica.isLeader);
}

async function storedTexts(world): Promise<string[]> {
  const { client } = world.cluster.program;
  const end = await client.offset("mail", 0, "latest");
  const reader = client.reader("mail", 0, { from: 0 });
  const texts = [];
  while (reader.offset < end) {
    texts.push(...(await reader.next()).records.map(({ value }) => textOf(value)));
  }
  return texts;
}

Deno.test("concurrent messages get their own offsets, also when repeated", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(SEND, { text: "first", id: "first" });
    const bodies = range(40).map((at) => ({
      text: `${at}`,
      request_id: `r${at}`,
      ...at % 2 === 0 && { id: `job${at}` },
    }));
    const entriesBefore = leaderOf(world).replica.appliedIndex;
    const answers = await sendAll(world, bodies);
    const entries = leaderOf(world).replica.appliedIndex - entriesBefore;
    assert(entries <= 4, `${entries} entries`);
    const texts = await storedTexts(world);
    assertEquals(answers.map(({ offset }) => texts[offset]), bodies.map(({ text }) => text));
    assertEquals(await sendAll(world, bodies), answers);
    assertEquals(await storedTexts(world), texts);
  }));

Deno.test("messages without ids share an append", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(SEND, { text: "first" });
    let requests = 0;
    intercept(clientOf(world), (send) => (requests += 1, send()));
    const answers = await sendAll(world, range(10).map((at) => ({ text: `${at}` })));
    assertEquals(answers.map(({ offset }) => offset - 1), range(10));
    assertEquals(requests, 2);
  }));

Deno.test("the refusal of one message does not affect those that share its append", () =>
  RestWorld.run({}, async (world) => {
    await world.cluster.program.client.createTopic("keyed", { compact: true });
    for (const hasIds of [false, true]) {
      const bodies = range(12).map((at) => ({
        text: "x",
        ...at % 3 !== 1 && { key: "k" },
        ...hasIds && { id: `job${at}` },
      }));
      const line = "POST /topics/keyed/messages";
      const alone = await world.ask(line, bodies[1]);
      assertEquals(alone.http, 400);
      for (const [at, answer] of (await sendAll(world, bodies, line)).entries()) {
        if (at % 3 === 1) assertEquals(answer, alone);
        else assertEquals([answer.http, answer.duplicate], [200, false]);
      }
    }
    assertEquals(leaderOf(world, "keyed").machine.endOffset, 16);
  }));

Deno.test("of concurrent requests with one job id, exactly one stores its message", () =>
  RestWorld.run({}, async (world) => {
    const answers = await sendAll(
      world,
      range(20).map((at) => ({ text: `${at}`, id: `${at % 5}` })),
    );
    assertEquals(answers.filter(({ duplicate }) => !duplicate).length, 5);
    for (const [at, { offset }] of answers.entries()) assertEquals(offset, answers[at % 5].offset);
    assertEquals((await storedTexts(world)).length, 5);
  }));

Deno.test("the message of a caller who has disconnected is left out of a shared append", () =>
  RestWorld.run({}, async (world) => {
    const answers = await Promise.all(
      range(5).map((at) =>
        world.ask(SEND, { text: `${at}` }, at === 2 ? { signal: AbortSignal.abort() } : {})
      ),
    );
    assertEquals(answers.map(({ code }) => code ?? "ok"), ["ok", "ok", "cancelled", "ok", "ok"]);
    assertEquals((await storedTexts(world)).sort(), ["0", "1", "3", "4"]);
  }));

Deno.test("a refusal after a lost shared append does not claim that nothing was stored", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(SEND, { text: "first" });
    let attempts = 0;
    intercept(clientOf(world), async (send) => {
      const attempt = attempts++;
      if (attempt > 1) throw new TrilogError("not_authorized", "Cannot produce: a test says so");
      const response = await send();
      if (attempt === 0) return response;
      throw new TrilogError("connection_closed", "Cannot produce: a test says so");
    });
    const answers = await sendAll(world, range(4).map((at) => ({ text: `${at}` })));
    assertEquals(answers.map(({ code }) => code), [undefined, ...Array(3).fill("outcome_unknown")]);
    assertEquals((await storedTexts(world)).length, 5);
  }));

Deno.test("lost responses and a killed leader neither lose nor repeat a message", async () => {
  for (const seed of [1, 2, 3]) {
    await RestWorld.run({}, async (world) => {
      const random = new Prng(seed);
      intercept(clientOf(world), async (send) => {
        const response = await send();
        if (random.chance(0.8)) return response;
        throw new TrilogError("connection_closed", "Cannot produce: a test says so");
      });
      const answers = new Map();
      const callers = range(20).map(async (caller) => {
        for (const text of range(8).map((at) => `${caller} ${at}`)) {
          const body = { text, ...random.chance(0.5) && { request_id: text } };
          answers.set(text, await world.ok(SEND, { ...body, ...caller % 2 && { id: text } }));
          if (answers.size === 30 * seed) world.killLeader("mail", 0);
          await world.sleep(random.below(3));
        }
      });
      await Promise.all(callers);
      const texts = await storedTexts(world);
      assertEquals(texts.length, answers.size);
      for (const [text, { offset, duplicate }] of answers) {
        assertEquals([texts[offset], duplicate], [text, false]);
      }
    });
  }
});
