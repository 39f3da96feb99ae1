/** These tests check the rebuild of a replica while its assignment changes or its disk is full. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import type { InitialState } from "../../lib/broker/replicas/hosting.ts";
import { LatestAssignments } from "../../lib/broker/replicas/latest_assignments.ts";
import {
  type BrokerContext,
  rebuild,
  releaseMethod,
} from "../../lib/broker/recovery/rebuilding.ts";
import type { HostedReplica } from "../../lib/broker/served_partition.ts";
import type { AssignedReplica } from "../../lib/protocol/mod.ts";

const peers = [{ replicaId: "r2", id: "b2", address: "b2:1" }];
const nothing = { replicas: [], superseded: [], tombstones: [], peers };

/**
 * Returns a function that attempts to rebuild `g`. The group grants every release request, and
 * `onAsked` is called for each.
 */
function rebuilding(
  assignments: LatestAssignments,
  onAsked: () => void,
  onBegin: (beginning: InitialState) => void,
): () => Promise<unknown> {
  const assigned = { raftGroupId: "g", epoch: 1, topic: "t", partition: 0, replicas: ["r1", "r2"] };
  const quarantined = {} as HostedReplica;
  const hosting = {
    get: () => quarantined,
    replaceQuarantined: (_: HostedReplica, how: InitialState) => onBegin(how),
  };
  const call = () => {
    onAsked();
    return Promise.resolve(releaseMethod.answer.encode({ index: 5, term: 2 }));
  };
  const context = {
    self: "r1",
    assignments,
    hosting,
    caller: { call },
  } as unknown as BrokerContext;
  return () => rebuild(context, quarantined, assigned as unknown as AssignedReplica);
}

Deno.test("a tombstone that arrives while a replica is rebuilt allows the new one to be deleted", async () => {
  const assignments = new LatestAssignments();
  assignments.update({ ...nothing, version: 10 });
  const begun: InitialState[] = [];
  const bury = () =>
    assignments.update({ ...nothing, version: 11, tombstones: [{ raftGroupId: "g", epoch: 1 }] });
  await rebuilding(assignments, bury, (beginning) => begun.push(beginning))();
  assertEquals(begun.map(({ assignedVersion }) => assignedVersion), [10]);
});

Deno.test("a group releases a replica only once, however long a full disk delays the rebuild", async () => {
  const assignments = new LatestAssignments();
  assignments.update({ ...nothing, version: 1 });
  const fences: InitialState["rejoinFence"][] = [];
  let asked = 0;
  const attempt = rebuilding(assignments, () => asked += 1, ({ rejoinFence }) => {
    fences.push(rejoinFence);
    if (fences.length < 3) throw new TrilogError("disk_full", "Cannot write: no room");
  });
  for (let failed = 0; failed < 2; failed += 1) await assertRejects(attempt, TrilogError);
  await attempt();
  assertEquals([asked, fences.length, fences[2]], [1, 3, { index: 5, term: 2 }]);
});
