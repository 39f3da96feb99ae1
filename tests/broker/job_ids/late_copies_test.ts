/** These tests check that each way of repeating an add keeps its mark of a retry and its age. */

import { assert, assertEquals } from "@std/assert";
import { encodeJob } from "../../../lib/client/jobs/enqueue.ts";
import { forgetJobId } from "../../../lib/client/jobs/job_ids.ts";
import { sendInChunks } from "../../../lib/client/queues/queue_batches.ts";
import { errorOf, intercept } from "../../client/appends.ts";
import { RestWorld, SEND } from "../../gateways/http/rest_world.ts";

const IDS = ["a", "b", "c"];
const jobs = () => IDS.map((id) => encodeJob("x", { id }, 0));
const WAYS = {
  "concurrent adds": (client) => Promise.all(IDS.map((id) => client.enqueue("mail", "x", { id }))),
  "a batch": async (client) => (await sendInChunks(client, "mail", jobs())).deliveries,
};

function test(name: string, run): void {
  Deno.test(name, () =>
    RestWorld.run({ brokers: 1 }, async (world) => {
      const { client } = world.cluster.program;
      await sendInChunks(client, "mail", jobs());
      await run(world, client);
    }));
}

/** Loses the append with this number, and returns the function that delivers it later. */
function holdAppend(client, number: number) {
  let [count, held] = [0, null];
  intercept(client, (send) => {
    if (count++ !== number) return send();
    held = send;
    return Promise.reject(errorOf("connection_closed"));
  });
  return () => held();
}

async function assertAddsNothing(client, sendCopy): Promise<void> {
  for (const id of IDS) await forgetJobId(client, "mail", id);
  await sendCopy();
  assertEquals(await client.offset("mail", 0, "latest"), IDS.length);
}

for (const [way, add] of Object.entries(WAYS)) {
  test(`the late copy of ${way} takes no freed id`, async (_, client) => {
    const sendCopy = holdAppend(client, 0);
    assert((await add(client)).every(({ duplicate }) => duplicate));
    await assertAddsNothing(client, sendCopy);
  });

  test(
    `the jobs of ${way} stay retries after a leader has stopped before them`,
    async (_, client) => {
      const marks = [];
      intercept(client, async (send, _bytes, _route, { isRetry }) => {
        if (marks.push(isRetry) === 1) throw errorOf("connection_closed");
        return { ...await send(), following: [] };
      });
      await add(client);
      assertEquals(marks, [false, true, true, true]);
    },
  );
}

test("the rows that two relays send take no freed id", async (world, client) => {
  const relay = () => sendInChunks(client, "mail", jobs().slice(1), ["row 1", "row 2"]);
  const body = { messages: [{ text: "x", id: "a", request_id: "row" }] };
  const overHttp = () => world.ask(SEND, body, { headers: { "trilog-retry": "false" } });
  const both = () => Promise.all([relay(), overHttp()]);
  await both();
  await assertAddsNothing(client, both);
});

test("the late copy of a shared append takes no freed id", async (world, client) => {
  const sendCopy = holdAppend(world.api.client, 1);
  await Promise.all(IDS.map((id) => world.ok(SEND, { text: "x", id })));
  await assertAddsNothing(client, sendCopy);
});

test("a shared append has the oldest age and any retry mark of its callers", async (world) => {
  const { client } = world.api;
  const attempts = [];
  intercept(client, (send, _bytes, _route, { isRetry, ageMs }) => {
    const isShared = attempts.push([isRetry, Math.round(ageMs / 1_000)]) === 2;
    return isShared ? Promise.reject(errorOf("request_expired")) : send();
  });
  const answers = await Promise.all([0, 10, 30, 20].map((seconds) => {
    const sentAtMs = Math.round(client.clock.wallMs()) - seconds * 1_000;
    const body = { text: "x", id: `${seconds}`, ...seconds === 20 && { request_id: "r" } };
    return world.ask(SEND, body, { headers: { "trilog-sent-at": `${sentAtMs}` } });
  }));
  assertEquals(answers.map(({ offset }) => offset), [3, 4, 5, 6]);
  assertEquals(attempts, [[false, 0], [true, 30], [false, 10], [false, 30], [true, 20]]);
});

test("an expired attempt neither fails nor reorders the jobs of a batch", async (_, client) => {
  let count = 0;
  client.interceptLeaderRequests((send) => (route, method, request, timeoutMs, attempt) =>
    send(route, method, request, timeoutMs, { ...attempt, ageMs: count++ % 2 === 0 ? 60_000 : 0 })
  );
  const many = Array.from({ length: 150 }, (_, at) => encodeJob("x", { id: `${at}`, key: "k" }, 0));
  const { deliveries } = await sendInChunks(client, "mail", many);
  assertEquals(deliveries.map(({ offset }) => offset - IDS.length), [...many.keys()]);
  assertEquals(count, 4);
});

for (const [kind, options] of [["with", { id: "d" }], ["without", {}]]) {
  test(
    `the first attempt of an add ${kind} an id outlasts its leader's stall`,
    async (world, client) => {
      const [broker] = world.cluster.deployment.brokers;
      let attempts = 0;
      await world.sleep(6_000);
      client.interceptLeaderRequests((send) => (route, method, request, timeoutMs, attempt) => {
        if (attempts++ === 0) broker.skipTime(120_000);
        // The client's clock has not moved, so this attempt is sent one second into the stall.
        return send(route, method, request, timeoutMs, { ...attempt, ageMs: -1_000 });
      });
      await sendInChunks(client, "mail", [encodeJob("x", options, 0)]);
      assertEquals([attempts, broker.server.stalls.counts.expired], [1, 0]);
    },
  );
}
