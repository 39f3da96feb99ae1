/** These tests check that a delay of any length is honoured or refused, and never changed. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { jsonReader, withSchedule } from "../../../lib/cli/produce/message_readers.ts";
import { MAX_DELAY_MS } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { ask, filled, resultOf, TAKE, WorkWorld } from "../../coordinator/jobs/work_world.ts";
import { coordinatorOf } from "./job_world.ts";

const DAY_MS = 86_400_000;

Deno.test("delays: a retry in 90 days is stored in full, and an endless one is refused", async () => {
  const world = await World.start(1);
  await world.createTopic("mail");
  await world.settle(world.client.enqueue("mail", 1));
  const worker = world.client.work("mail", { group: "g" });
  const job = (await world.settle(worker[Symbol.asyncIterator]().next())).value!;
  for (const delayMs of [Infinity, MAX_DELAY_MS + 1, -1]) {
    assertThrows(() => job.retry({ in: delayMs }), Error, "from 0 to 100 years");
  }
  const { machine, replica } = coordinatorOf(world, "g")!.served;
  const nowMs = replica.logTimeMs();
  await world.settle(job.retry({ in: 90 * DAY_MS + 0.5 }));
  const { dueAtMs } = machine.sharePartitionsOf("g")[0].table.at(0)!;
  assertEquals(Math.floor((dueAtMs - nowMs) / DAY_MS), 90);
});

Deno.test("delays: an extreme delay from an old client does not break other outcomes", async () => {
  const world = filled(2);
  const [first, second] = await ask(world, "w", TAKE);
  const endless = { ...resultOf(first, "retry"), delayMs: Number.MAX_SAFE_INTEGER };
  await ask(world, "w", { results: [endless, resultOf(second, "done")] });
  const snapshot = world.machine.snapshot().slice();
  world.machine.restore(snapshot);
  assertEquals([world.table().count("waiting"), world.table().count("leased")], [1, 0]);
  assert(Number.isSafeInteger(world.table().at(0)!.dueAtMs));
});

Deno.test("delays: a fractional or huge time in a header does not make a job run at once", async () => {
  const world = new WorkWorld();
  for (const time of ["50000.5", "1700000000000000000", "0"]) {
    world.produce(0, null, { "trilog-not-before": time });
  }
  assertEquals((await ask(world, "w", TAKE)).map(({ offset }) => offset), [2]);
});

Deno.test("delays: --delay replaces the due time that a copied message already has", () => {
  const flags = { delayMs: 50, atMs: undefined, ttlMs: undefined };
  const read = withSchedule(jsonReader({ headers: [] }), flags, () => 1_000);
  const { headers } = read(
    utf8('{"value":"v","headers":[{"key":"trilog-not-before","value":"1"}]}'),
  )!;
  assertEquals(headers!.map(({ value }) => textOf(value as Uint8Array)), ["1050"]);
});
