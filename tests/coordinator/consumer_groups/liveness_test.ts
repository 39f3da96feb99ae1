/** These tests check when the sessions of consumer group members expire. */

import { assertEquals } from "@std/assert";
import { GroupLiveness } from "../../../lib/coordinator/consumer_groups/group_liveness.ts";
import type { ConsumerGroup } from "../../../lib/manager/metadata/groups/group_records.ts";
import { groupOf } from "../../manager/metadata/fixture.ts";

const CHECK_INTERVAL_MS = 250;

/** Returns a group `g` whose members have the given session timeouts. */
function groupsOf(...sessions: [id: string, sessionTimeoutMs: number][]) {
  const members = sessions.flatMap(([id, timeoutMs]) => groupOf("g", [id], [], timeoutMs).members);
  return new Map([["g", { ...groupOf("g", []), members }]]);
}

/**
 * Checks the sessions every 250 ms in (fromMs, toMs], and returns the time and the members of the
 * first expulsion.
 */
function firstExpelled(
  liveness: GroupLiveness,
  groups: ReadonlyMap<string, ConsumerGroup>,
  fromMs: number,
  toMs: number,
): [atMs: number, members: string[]] | null {
  for (let nowMs = fromMs + CHECK_INTERVAL_MS; nowMs <= toMs; nowMs += CHECK_INTERVAL_MS) {
    const expelled = liveness.expiredMembers(groups, nowMs).map(({ member }) => member);
    if (expelled.length > 0) return [nowMs, expelled];
  }
  return null;
}

Deno.test("each member has its own session timeout, counted from its last heartbeat", () => {
  const liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  const groups = groupsOf(["a", 1_000], ["b", 3_000]);
  liveness.expiredMembers(groups, 0);
  liveness.recordHeartbeat("g", "a", 0);
  liveness.recordHeartbeat("g", "b", 0);
  assertEquals(firstExpelled(liveness, groups, 0, 5_000), [1_000, ["a"]]);
  liveness.recordHeartbeat("g", "a", 1_100);
  assertEquals(firstExpelled(liveness, groups, 1_000, 5_000), [2_250, ["a"]]);
  assertEquals(firstExpelled(liveness, groupsOf(["b", 3_000]), 2_250, 5_000), [3_000, ["b"]]);
});

Deno.test("a new leader gives every member a full session timeout", () => {
  const liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  const groups = groupsOf(["a", 2_000]);
  liveness.recordHeartbeat("g", "a", 0);
  liveness.reset();
  assertEquals(liveness.lastHeartbeatMs("g", "a"), null);
  assertEquals(liveness.hostOf("g", "a"), null);
  liveness.expiredMembers(groups, 10_000);
  assertEquals(firstExpelled(liveness, groups, 10_000, 20_000), [12_000, ["a"]]);
});

Deno.test("time during which the coordinator was paused does not count against members", () => {
  const liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  const groups = groupsOf(["a", 2_000], ["b", 2_000]);
  liveness.expiredMembers(groups, 0);
  liveness.recordHeartbeat("g", "a", 0);
  liveness.recordHeartbeat("g", "b", 0);
  liveness.expiredMembers(groups, 250);
  // The coordinator resumes 30 seconds later, and first processes b's heartbeat.
  liveness.recordHeartbeat("g", "b", 30_250);
  assertEquals(liveness.expiredMembers(groups, 30_250), []);
  assertEquals(firstExpelled(liveness, groups, 30_250, 40_000), [31_750, ["a"]]);
});

Deno.test("a member that left is no longer tracked, and starts a new session when it returns", () => {
  const liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  liveness.expiredMembers(groupsOf(["a", 1_000]), 0);
  liveness.recordHeartbeat("g", "a", 0);
  liveness.expiredMembers(groupsOf(["b", 1_000]), 250);
  assertEquals(liveness.lastHeartbeatMs("g", "a"), null);
  assertEquals(liveness.expiredMembers(groupsOf(["a", 1_000]), 500), []);
  liveness.expiredMembers(new Map(), 750);
  assertEquals(liveness.expiredMembers(groupsOf(["a", 1_000]), 1_000), []);
});

Deno.test("a coordinator whose checks are always late does not count the delay against members", () => {
  const liveness = new GroupLiveness(CHECK_INTERVAL_MS);
  const groups = groupsOf(["a", 1_000]);
  liveness.expiredMembers(groups, 0);
  liveness.recordHeartbeat("g", "a", 0);
  const looks = Array.from({ length: 4 }, (_, at) => (at + 1) * (CHECK_INTERVAL_MS + 150));
  const expelled = looks.map((atMs) => liveness.expiredMembers(groups, atMs).length);
  assertEquals(expelled, [0, 0, 0, 1], "four looks of 250 ms each are a session");
});
