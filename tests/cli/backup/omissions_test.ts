/** These tests check that backups, restores and upgrades say what they cannot do. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { levelText } from "../../../lib/cli/cluster/level.ts";
import { restoreJobsMethod } from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { beforeRequests, World } from "../../support/backup_world.ts";

async function worldWithQueue(): Promise<World> {
  const world = await World.start(1);
  await world.settle(world.client.queue("q", { ordered: true, history: false }).configure({}));
  await world.settle(world.client.jobs("q").configure({ keepResultsMs: 60_000 }));
  await world.produce("q", "1", "2");
  return world;
}

Deno.test("a stalled run of a restore does not rewind offsets after another run has finished", async () => {
  const source = await worldWithQueue();
  await source.commit("readers", "q", 1);
  const file = await source.backUp();
  const world = await World.start(2);
  const stalled = world.startRestore(file);
  let resume = null;
  beforeRequests(
    stalled,
    (method) => method === restoreJobsMethod.name && new Promise((resolve) => resume = resolve),
  );
  await world.cluster.until("the first run stalls", () => resume !== null);
  await world.settle(world.startRestore(file).done);
  await world.commit("readers", "q", 2);
  resume();
  await rejectsWith("invalid_argument", () => world.settle(stalled.done), "another command");
  assertEquals((await world.committed("readers", "q")).offset, 2);
});

Deno.test("a restore warns of a group that keeps its own settings", async () => {
  const file = await (await worldWithQueue()).backUp();
  const world = await World.start(2);
  await world.createTopic("other");
  await world.settle(world.client.jobs("q").configure({ topics: ["other"] }));
  const { restore, done } = world.startRestore(file);
  await world.settle(done);
  assertEquals(restore.warnings, [
    "group q keeps the settings that it has in this cluster, so its results are omitted; " +
    "the backup differs in ordered, timeoutMs, keepResultsMs, steps, workflow",
  ]);
});

Deno.test("a restore into an empty cluster warns of no setting that is an object", async () => {
  const source = await World.start(1);
  const perKey = { concurrency: 2, rate: { limit: 1, periodMs: 1_000 } };
  await source.settle(source.client.queue("fair", { perKey, history: true }).add(1));
  await source.settle(source.client.queue("quiet", { debounce: { quietMs: 1_000 } }).add(1));
  const world = await World.start(2);
  const { restore, done } = world.startRestore(await source.backUp());
  await world.settle(done);
  assertEquals(restore.warnings, []);
});

Deno.test("cluster level names --max-level if that flag may hold the level back", () => {
  const state = { level: HIGHEST_LEVEL - 1, next: null, missing: [], inMs: null, obstacle: null };
  const waitingFor = (connected: boolean) =>
    levelText({ ...state, next: HIGHEST_LEVEL, missing: [{ name: "s1", level: 3, connected }] });
  assertStringIncludes(levelText(state), "without --max-level");
  assertStringIncludes(waitingFor(true), "without --max-level");
  for (const text of [waitingFor(false), levelText({ ...state, level: HIGHEST_LEVEL })]) {
    assertEquals(text.includes("--max-level"), false);
  }
});
