/**
 * These tests check the batcher with which a coordinator combines concurrent changes into one
 * command.
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { Batcher } from "../../../lib/base/async/batcher.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

/**
 * Creates a batcher whose commands take 5 ms, with a delay of 100 ms between them. `batches`
 * records the batches that it ran.
 */
function world() {
  const clock = new VirtualClock();
  const batches: { readonly atMs: number; readonly items: readonly number[] }[] = [];
  const state = { fails: false };
  const gatherer = new Batcher<number, string>({
    clock,
    intervalMs: () => 100,
    run: async (items) => {
      batches.push({ atMs: Math.round(clock.nowMs), items });
      await sleep(clock, 5);
      if (state.fails) throw new Error("no leader");
      return items.map((item) => `answer ${item}`);
    },
  });
  return { clock, batches, gatherer, state };
}

Deno.test("the first item runs at once, and items that arrive meanwhile form one batch with individual results", async () => {
  const { clock, batches, gatherer } = world();
  const responses: string[] = [];
  for (let at = 0; at < 10; at += 1) {
    clock.after(at * 20, () => {
      void gatherer.add(at).then((response) => responses.push(response));
    });
  }
  await clock.runTo(1_000);
  assertEquals(batches[0], { atMs: 0, items: [0] });
  assert(batches.length <= 4, `${batches.length} commands for ten items`);
  assert(batches.every(({ atMs }, at) => at === 0 || atMs - batches[at - 1].atMs >= 100));
  assertEquals(batches.flatMap(({ items }) => items), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  assertEquals(responses, Array.from({ length: 10 }, (_, at) => `answer ${at}`));
});

Deno.test("a failure affects only its own batch", async () => {
  const { clock, gatherer, state } = world();
  const ends: string[] = [];
  const add = (item: number) =>
    void gatherer.add(item).then(
      (response) => ends.push(response),
      () => ends.push(`failed ${item}`),
    );
  state.fails = true;
  clock.after(0, () => [1, 2].forEach(add));
  clock.after(50, () => {
    state.fails = false;
    add(3);
  });
  await clock.runTo(1_000);
  assertEquals(ends, ["failed 1", "failed 2", "answer 3"]);
});
