/** A replica that begins again while the managers change their mind. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Beginning } from "../../../lib/queue/broker/hosting.ts";
import { LatestAssignments } from "../../../lib/queue/broker/latest_assignments.ts";
import {
  type BrokerContext,
  rebuild,
  releaseMethod,
} from "../../../lib/queue/broker/rebuilding.ts";
import type { Hosted } from "../../../lib/queue/broker/served_partition.ts";
import type { AssignedReplica } from "../../../lib/queue/protocol/mod.ts";

const peers = [{ replicaId: "r2", id: "b2", address: "b2:1" }];
const nothing = { replicas: [], superseded: [], tombstones: [], peers };

/** Gives an attempt to rebuild `g`, whose group lets its replica go each time that `onAsked` hears of. */
function rebuilding(
  assignments: LatestAssignments,
  onAsked: () => void,
  onBegin: (beginning: Beginning) => void,
): () => Promise<unknown> {
  const assigned = { groupId: "g", epoch: 1, topic: "t", partition: 0, replicas: ["r1", "r2"] };
  const quarantined = {} as Hosted;
  const hosting = {
    get: () => quarantined,
    beginAgain: (_: Hosted, how: Beginning) => onBegin(how),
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

Deno.test("a tombstone that comes while a replica is rebuilt allows the new one to be deleted", async () => {
  const assignments = new LatestAssignments();
  assignments.take({ ...nothing, version: 10 });
  const begun: Beginning[] = [];
  const bury = () =>
    assignments.take({ ...nothing, version: 11, tombstones: [{ groupId: "g", epoch: 1 }] });
  await rebuilding(assignments, bury, (beginning) => begun.push(beginning))();
  assertEquals(begun.map(({ assignedVersion }) => assignedVersion), [10]);
});

Deno.test("a group lets a replica go once, however long that has no room to begin again", async () => {
  const assignments = new LatestAssignments();
  assignments.take({ ...nothing, version: 1 });
  const fences: Beginning["rejoinFence"][] = [];
  let asked = 0;
  const attempt = rebuilding(assignments, () => asked += 1, ({ rejoinFence }) => {
    fences.push(rejoinFence);
    if (fences.length < 3) throw new TrilogError("disk_full", "Cannot write: no room");
  });
  for (let failed = 0; failed < 2; failed += 1) await assertRejects(attempt, TrilogError);
  await attempt();
  assertEquals([asked, fences.length, fences[2]], [1, 3, { index: 5, term: 2 }]);
});
