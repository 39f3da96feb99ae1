/**
 * These tests check seeking, stepping and actions in the lab's player, without rendering a page.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { RunPlan } from "../../../lib/course/lab/engine/run_plan.ts";
import { layOutNodes } from "../../../lib/course/lab/page/layout.ts";
import { newRun, Player } from "../../../lib/course/lab/page/player.ts";

async function opened(atMs: number, plan: Partial<RunPlan> = { nodes: 3 }): Promise<Player> {
  const player = new Player(() => {});
  await player.open({ ...newRun(plan), atMs });
  return player;
}

Deno.test("seeking back restores the earlier state, and seeking forward again reproduces the later one", async () => {
  const player = await opened(3_000);
  const early = structuredClone(player.track.nodes);
  await player.act("send x");
  await player.seek(5_000);
  const late = structuredClone(player.track.nodes);
  await player.seek(3_000);
  assertEquals(player.track.nodes.map(({ last }) => last), early.map(({ last }) => last));
  await player.seek(5_000);
  assertEquals(player.track.nodes, late);
  assertEquals(player.reachedMs, 5_000);
});

Deno.test("an action waits for a long seek to finish, and only the last of several seeks takes effect", async () => {
  const player = await opened(3_000);
  const jumps = [9_000, 1_000, 7_000, 6_000].map((atMs) => player.seek(atMs));
  const act = player.act("crash n1");
  await Promise.all([...jumps, act]);
  assertEquals(player.nowMs, 6_000);
  assertEquals(player.link.plan.actions, [{ atMs: 6_000, text: "crash n1" }]);
});

Deno.test("a run that is opened during a long seek inherits nothing from the previous run", async () => {
  const player = await opened(3_000);
  const way = player.seek(9_000);
  const step = player.stepMessage();
  await player.open(newRun({ nodes: 3 }));
  await Promise.all([way, step]);
  assertEquals([player.reachedMs, player.selection], [0, null]);
});

Deno.test("an action in the past discards the actions that followed it", async () => {
  const player = await opened(3_000);
  await player.act("send x");
  await player.seek(5_000);
  await player.act("crash n1");
  await player.seek(4_000);
  await player.act("send y");
  assertEquals(player.link.plan.actions, [
    { atMs: 3_000, text: "send x" },
    { atMs: 4_000, text: "send y" },
  ]);
});

Deno.test("stepping to the next message explains it, and an invalid action is reported", async () => {
  const player = await opened(3_000);
  await player.stepMessage();
  const { selection } = player;
  assert(selection?.kind === "note" && selection.why !== null);
  await player.act("explode n1");
  assertStringIncludes(player.message, "Cannot run the action explode n1");
});

Deno.test("each question takes one prediction before the run continues", async () => {
  const player = await opened(0, { lesson: "election" });
  assert(player.expectsNodeAnswer);
  assert(player.track.nodes.every(({ timer }) => timer!.leftMs > 0), "timers can be compared");
  player.predict("n3");
  player.speed = 100;
  while (player.playing) await player.frame(100);
  assertEquals([player.track.session.chapter, player.expectsNodeAnswer], [1, false]);
  await player.seek(0);
  assertEquals([player.track.session.chapter, player.predictions.get(0)], [0, "n3"]);
  assertEquals(player.expectsNodeAnswer, false);
});

Deno.test("the partitions of a network are drawn as separate groups", () => {
  const names = ["n1", "n2", "n3", "n4", "n5"];
  const side = (name: string) => ["n1", "n4"].includes(name);
  const places = layOutNodes(names, (from, to) => side(from) !== side(to));
  const distance = (from: string, to: string) => {
    const [left, right] = [places.get(from)!, places.get(to)!];
    return Math.hypot(left.x - right.x, left.y - right.y);
  };
  const across = names.filter(side).flatMap((from) =>
    names.filter((to) => !side(to)).map((to) => distance(from, to))
  );
  assert(distance("n1", "n4") < Math.min(...across), JSON.stringify([...places]));
});

Deno.test("a lesson pauses after each chapter, and runs its faulty core beside the correct one", async () => {
  const player = await opened(0, { lesson: "old-term" });
  const mistakes = player.tracks.map(({ session }) => session.plan.mistake);
  assertEquals(mistakes, [null, "counts-old-terms"]);
  player.playing = true;
  player.speed = 100;
  for (let frame = 0; player.playing && frame < 100; frame += 1) await player.frame(100);
  assertEquals([player.playing, player.track.session.chapter], [false, 1]);
  const [first, second] = player.tracks;
  assertEquals(first.session.nowMs, second.session.nowMs);
});
