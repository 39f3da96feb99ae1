/** These tests check on virtual time which bytes extend the timeout of a call. */

import { assert, assertEquals } from "@std/assert";
import { toTrilogError } from "../../../lib/base/errors.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { MAX_AGE_MS } from "../../../lib/base/requests/received_request.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import type { CallOptions } from "../../../lib/consensus/net/rpc_client.ts";
import { SlowLink } from "../../support/slow_link.ts";
import { FlowingTime } from "../../support/virtual_time.ts";
import { newClient, TestNode } from "./helpers.ts";

const TIMEOUT_MS = 3_000;
/** At the link's 1 Mbit/s, this takes eight seconds. */
const MEGABYTE = new Uint8Array(1_000_000);

async function connect(time: FlowingTime) {
  const { clock, sockets } = time;
  const node = new TestNode({ clock, sockets, listen: time.newAddress() });
  node.rpc.handle("take", () => null);
  node.rpc.handle("give", (bytes) => new Uint8Array(bytes as number));
  const link = new SlowLink(clock, sockets);
  for (const way of [link.up, link.down]) Object.assign(way, { bytesPerMs: 125, delayMs: 5 });
  const client = newClient({ clock, sockets: link });
  await client.connect(node.address);
  /** Resolves with "answered" or the error's code, and with the whole seconds that the call took. */
  const call = async (method: string, params: Packable, options: Partial<CallOptions> = {}) => {
    const startMs = clock.monotonicMs();
    const outcome = await client
      .call(node.address, method, params, { deadlineMs: TIMEOUT_MS, ...options })
      .then(() => "answered", (thrown) => toTrilogError(thrown).code);
    return `${outcome} after ${Math.floor((clock.monotonicMs() - startMs) / 1_000)} s`;
  };
  return { clock, node, link, client, call };
}

const test = (name: string, run: (world: Awaited<ReturnType<typeof connect>>) => Promise<void>) =>
  Deno.test(name, async () => {
    using time = new FlowingTime();
    await run(await connect(time));
  });

test("a request that is moving outlasts its timeout", async ({ call, link }) => {
  assertEquals(await call("take", MEGABYTE), "answered after 8 s");
  assert(link.up.bytes < 1.01 * MEGABYTE.length);
  assertEquals(link.connections, 1);
});

test("a call waits for the requests ahead of it", async ({ call }) => {
  const calls = [call("take", MEGABYTE), call("echo", 1, { deadlineMs: 1_000 })];
  assertEquals(await Promise.all(calls), ["answered after 8 s", "answered after 8 s"]);
});

test("many small requests wait for each other", async ({ call }) => {
  const calls = Array.from({ length: 1_000 }, () => call("take", MEGABYTE.subarray(0, 1_000)));
  for (const outcome of await Promise.all(calls)) assert(outcome.startsWith("answered"), outcome);
});

test("a response that is moving outlasts the timeout, as do those behind it", async ({ call }) => {
  const calls = [call("give", MEGABYTE.length), call("echo", 1)];
  assertEquals(await Promise.all(calls), ["answered after 8 s", "answered after 8 s"]);
});

test("later requests do not extend a call that is stuck", async ({ call }) => {
  const calls = [call("hang", 1), call("take", MEGABYTE)];
  assertEquals(await Promise.all(calls), ["deadline_exceeded after 3 s", "answered after 8 s"]);
});

test("endless responses do not extend a call that is stuck", async ({ call }) => {
  let isBusy = true;
  const fetch = async () => {
    while (isBusy) assertEquals(await call("give", 20_000), "answered after 0 s");
  };
  const traffic = [fetch(), fetch()];
  assertEquals(await call("hang", 1), "deadline_exceeded after 3 s");
  isBusy = false;
  await Promise.all(traffic);
});

test("a long request that is stuck times out soon after it has arrived", async ({ call }) => {
  const outcome = await call("hang", MEGABYTE);
  assert(/^deadline_exceeded after 1[01] s$/.test(outcome), outcome);
});

test("the user's own timeout ends a call whose bytes are moving", async ({ call, clock }) => {
  for (const [method, params] of [["give", MEGABYTE.length], ["take", MEGABYTE]] as const) {
    const latestMs = clock.monotonicMs() + 5_001;
    assertEquals(await call(method, params, { latestMs }), "deadline_exceeded after 5 s");
  }
});

test("a silent server is left at the timeout, however much the kernel accepts", async (world) => {
  world.link.silence("all");
  assertEquals(await world.call("take", MEGABYTE), "deadline_exceeded after 3 s");
  assertEquals(world.client.isConnected(world.node.address), false);
});

for (const [method, params] of [["take", MEGABYTE], ["give", MEGABYTE.length]] as const) {
  test(`a server that goes silent during "${method}" is left a timeout later`, async (world) => {
    const outcome = world.call(method, params);
    await sleep(world.clock, 4_600);
    world.link.silence("all");
    assertEquals(await outcome, "deadline_exceeded after 7 s");
  });
}

test("a dead connection to a live server is given up", async ({ call, link }) => {
  link.silence("open");
  const outcome = await call("take", MEGABYTE.subarray(0, 100_000));
  assertEquals(outcome, "deadline_exceeded after 3 s");
});

Deno.test("a request that took a minute to arrive expires only if another copy may exist", async () => {
  const verdicts: string[] = [];
  for (const [isRetry, isAwaited] of [[false, true], [true, true], [false, false]]) {
    using time = new FlowingTime();
    const { clock, node, link, call } = await connect(time);
    link.up.bytesPerMs = 16;
    node.rpc.handle("add", (_, { received }) => {
      verdicts.push(received.ageMs! <= MAX_AGE_MS ? "recent" : "expired");
      return null;
    });
    const latestMs = isAwaited ? undefined : clock.monotonicMs() + 5_000;
    const outcome = call("add", MEGABYTE, { attempt: { id: "a", isRetry, ageMs: 0 }, latestMs });
    await Promise.all([outcome, sleep(clock, 70_000)]);
  }
  assertEquals(verdicts, ["recent", "expired", "expired"]);
});
