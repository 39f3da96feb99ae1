import { assertEquals } from "@std/assert";
import { GroupLiveness } from "../../../lib/queue/members/group_liveness.ts";
import type { ConsumerGroup } from "../../../lib/queue/metadata/group_records.ts";
import { groupOf } from "../metadata/fixture.ts";

const LOOK_MS = 250;

/** A group `g` of members with their session timeouts. */
function groupsOf(...sessions: [id: string, sessionTimeoutMs: number][]) {
  const members = sessions.flatMap(([id, timeoutMs]) => groupOf("g", [id], [], timeoutMs).members);
  return new Map([["g", { ...groupOf("g", []), members }]]);
}

/** Looks every 250 ms in (fromMs, toMs]; gives the first member to be expelled, and when. */
function firstExpelled(
  liveness: GroupLiveness,
  groups: ReadonlyMap<string, ConsumerGroup>,
  fromMs: number,
  toMs: number,
): [atMs: number, members: string[]] | null {
  for (let nowMs = fromMs + LOOK_MS; nowMs <= toMs; nowMs += LOOK_MS) {
    const expelled = liveness.judge(groups, nowMs).map(({ member }) => member);
    if (expelled.length > 0) return [nowMs, expelled];
  }
  return null;
}

Deno.test("each member has its own session timeout, from when it was last heard", () => {
  const liveness = new GroupLiveness(LOOK_MS);
  const groups = groupsOf(["a", 1_000], ["b", 3_000]);
  liveness.judge(groups, 0);
  liveness.heard("g", "a", 0);
  liveness.heard("g", "b", 0);
  assertEquals(firstExpelled(liveness, groups, 0, 5_000), [1_000, ["a"]]);
  liveness.heard("g", "a", 1_100);
  assertEquals(firstExpelled(liveness, groups, 1_000, 5_000), [2_250, ["a"]]);
  assertEquals(firstExpelled(liveness, groupsOf(["b", 3_000]), 2_250, 5_000), [3_000, ["b"]]);
});

Deno.test("a new leader gives every member a whole session before it expels one", () => {
  const liveness = new GroupLiveness(LOOK_MS);
  const groups = groupsOf(["a", 2_000]);
  liveness.heard("g", "a", 0);
  liveness.reset();
  assertEquals(liveness.lastHeardMs("g", "a"), null);
  assertEquals(liveness.hostOf("g", "a"), null);
  liveness.judge(groups, 10_000);
  assertEquals(firstExpelled(liveness, groups, 10_000, 20_000), [12_000, ["a"]]);
});

Deno.test("time in which the manager itself was paused counts against no member", () => {
  const liveness = new GroupLiveness(LOOK_MS);
  const groups = groupsOf(["a", 2_000], ["b", 2_000]);
  liveness.judge(groups, 0);
  liveness.heard("g", "a", 0);
  liveness.heard("g", "b", 0);
  liveness.judge(groups, 250);
  // It wakes 30 seconds later; b's heartbeat is the first thing that it hears.
  liveness.heard("g", "b", 30_250);
  assertEquals(liveness.judge(groups, 30_250), []);
  assertEquals(firstExpelled(liveness, groups, 30_250, 40_000), [31_750, ["a"]]);
});

Deno.test("a member that left is forgotten, and begins again when it returns", () => {
  const liveness = new GroupLiveness(LOOK_MS);
  liveness.judge(groupsOf(["a", 1_000]), 0);
  liveness.heard("g", "a", 0);
  liveness.judge(groupsOf(["b", 1_000]), 250);
  assertEquals(liveness.lastHeardMs("g", "a"), null);
  assertEquals(liveness.judge(groupsOf(["a", 1_000]), 500), []);
  liveness.judge(new Map(), 750);
  assertEquals(liveness.judge(groupsOf(["a", 1_000]), 1_000), []);
});

Deno.test("a manager that looks late each time does not count the delay against members", () => {
  const liveness = new GroupLiveness(LOOK_MS);
  const groups = groupsOf(["a", 1_000]);
  liveness.judge(groups, 0);
  liveness.heard("g", "a", 0);
  const looks = Array.from({ length: 4 }, (_, at) => (at + 1) * (LOOK_MS + 150));
  const expelled = looks.map((atMs) => liveness.judge(groups, atMs).length);
  assertEquals(expelled, [0, 0, 0, 1], "four looks of 250 ms each are a session");
});
