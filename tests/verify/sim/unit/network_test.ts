/** These tests check the simulated network of frames and calls. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../../lib/base/errors.ts";
import type { Packable } from "../../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../../lib/base/prng.ts";
import {
  type LinkOptions,
  perfectLink,
  SimNetwork,
} from "../../../../lib/verify/sim/network/network.ts";
import { SimProcess } from "../../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../../lib/verify/sim/scheduler.ts";
import { rejectsWith } from "../../../support/refusals.ts";

function world(options: Partial<LinkOptions> = {}) {
  const scheduler = new Scheduler();
  const network = new SimNetwork(scheduler, new Prng(1), { ...perfectLink, ...options });
  const start = (name: string, id = name) => {
    const process = new SimProcess(scheduler, name);
    const endpoint = network.listen(process, id, `${name}:1`);
    const seen: Packable[] = [];
    endpoint.setHandler({
      frame: (from, group, body) => seen.push([from, group, body]),
      connected: (peer) => seen.push(`connected ${peer}`),
      unreachable: (peer) => seen.push(`unreachable ${peer}`),
    });
    return { process, endpoint, seen };
  };
  return { scheduler, network, start };
}

async function pair(options: Partial<LinkOptions> = {}) {
  const made = world(options);
  const [a, b] = [made.start("a"), made.start("b")];
  a.endpoint.setAddress("b", "b:1");
  b.endpoint.setAddress("a", "a:1");
  await made.scheduler.runUntil(1000);
  assertEquals([a.seen, b.seen], [["connected b"], ["connected a"]]);
  a.seen.length = b.seen.length = 0;
  return { ...made, a, b };
}

Deno.test("a frame crosses the network as bytes and shares nothing with its sender", async () => {
  const { scheduler, a, b } = await pair();
  const data = new Uint8Array([1, 2, 3]);
  a.endpoint.send("b", "g", ["hello", data]);
  data.fill(9);
  assertEquals(a.endpoint.queuedBytes("b") > 0, true);
  await scheduler.runUntil(2000);
  assertEquals(b.seen, [["a", "g", ["hello", new Uint8Array([1, 2, 3])]]]);
  assertEquals(a.endpoint.queuedBytes("b"), 0);
});

Deno.test("without reordering frames arrive in the order of sending", async () => {
  const { scheduler, a, b } = await pair({ delayMs: [1, 50] });
  for (let number = 0; number < 50; number += 1) a.endpoint.send("b", "g", number);
  await scheduler.runUntil(3000);
  assertEquals(b.seen.map((frame) => (frame as Packable[])[2]), [...Array(50).keys()]);
});

Deno.test("a faulty network loses, duplicates and reorders frames", async () => {
  const faults = { loss: 0.3, replay: 0.5, replayDelayMs: 100, reorder: true };
  const { scheduler, network, a, b } = await pair({ ...faults, delayMs: [1, 50] });
  for (let number = 0; number < 200; number += 1) a.endpoint.send("b", "g", number);
  await scheduler.runUntil(3000);
  const numbers = b.seen.map((frame) => (frame as Packable[])[2] as number);
  const different = new Set(numbers).size;
  assert(different > 110 && different < 170, `${different} of 200 arrived`);
  assertEquals(numbers.length, different + (network.faultsFired.get("replay") ?? 0));
  assert(numbers.some((number, at) => number < numbers[at - 1]), "none was overtaken");
});

Deno.test("a cut blocks only one direction, including the frames in flight", async () => {
  const { scheduler, network, a, b } = await pair({ delayMs: [10, 10] });
  a.endpoint.send("b", "g", "under way");
  network.cut("a", "b");
  a.endpoint.send("b", "g", "lost");
  b.endpoint.send("a", "g", "arrives");
  await scheduler.runUntil(2000);
  assertEquals([a.seen, b.seen], [[["b", "g", "arrives"]], []]);
  network.heal();
  a.endpoint.send("b", "g", "again");
  await scheduler.runUntil(3000);
  assertEquals(b.seen, [["a", "g", "again"]]);
});

Deno.test("a clogged link delivers everything late", async () => {
  const { scheduler, network, a, b } = await pair();
  network.clog("a", "b", 500);
  a.endpoint.send("b", "g", 1);
  await scheduler.runUntil(1400);
  assertEquals(b.seen.length, 0);
  await scheduler.runUntil(1600);
  assertEquals(b.seen.length, 1);
});

Deno.test("a killed process is reported unreachable once, and connected when it is back", async () => {
  const { scheduler, start, a, b } = await pair();
  a.endpoint.send("b", "g", "under way");
  b.process.kill();
  await scheduler.runUntil(2000);
  assertEquals(a.seen, ["unreachable b"]);
  a.endpoint.send("b", "g", "to nobody");
  const next = start("b");
  next.endpoint.setAddress("a", "a:1");
  await scheduler.runUntil(3000);
  assertEquals(a.seen, ["unreachable b", "connected b"]);
  assertEquals([b.seen, next.seen], [[], ["connected a"]]);
});

Deno.test("a process that is cut off or paused is never reported unreachable", async () => {
  const { scheduler, network, a, b } = await pair();
  b.process.pause();
  await scheduler.runUntil(2000);
  network.cut("a", "b");
  await scheduler.runUntil(3000);
  assertEquals(a.seen, []);
});

Deno.test("a process of another identity at the address gets no connection", async () => {
  const { scheduler, start } = world();
  const a = start("a");
  const b = start("b", "another");
  a.endpoint.setAddress("b", "b:1");
  await scheduler.runUntil(1000);
  a.endpoint.send("b", "g", 1);
  await scheduler.runUntil(2000);
  assertEquals([a.seen, b.seen], [[], []]);
});

Deno.test("a forgotten peer receives no more frames", async () => {
  const { scheduler, a, b } = await pair();
  a.endpoint.forget("b");
  a.endpoint.send("b", "g", 1);
  await scheduler.runUntil(2000);
  assertEquals(b.seen, []);
});

Deno.test("a paused process receives its frames when it resumes", async () => {
  const { scheduler, a, b } = await pair();
  b.process.pause();
  a.endpoint.send("b", "g", 1);
  await scheduler.runUntil(2000);
  assertEquals(b.seen, []);
  b.process.resume();
  await scheduler.runUntil(2001);
  assertEquals(b.seen, [["a", "g", 1]]);
});

Deno.test("calls are answered, are refused, or time out", async () => {
  const { scheduler, network, start } = world();
  const server = start("s");
  const client = new SimProcess(scheduler, "client");
  server.endpoint.onRequest = (method, params) => {
    if (method === "echo") return Promise.resolve(params);
    return Promise.reject(new TrilogError("not_leader", "Cannot echo", { leader: "x:1" }));
  };
  const call = (address: string, method: string) =>
    network.call(client, address, method, [1, "two"], 100);
  const answered = call("s:1", "echo");
  const refused = rejectsWith("not_leader", () => call("s:1", "fail"), "Cannot echo");
  const failed = [rejectsWith("unavailable", () => call("nobody:1", "echo"))];
  await scheduler.runUntil(50);
  network.cut("s", "client");
  failed.push(rejectsWith("deadline_exceeded", () => call("s:1", "echo")));
  await scheduler.runUntil(151);
  network.heal();
  failed.push(rejectsWith("connection_closed", () => call("s:1", "echo")));
  server.process.kill();
  await scheduler.runUntil(1000);
  const [answer, { leader, retryable }] = await Promise.all([answered, refused, ...failed]);
  assertEquals([answer, leader, retryable], [[1, "two"], "x:1", true]);
});
