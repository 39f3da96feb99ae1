/** These tests check what `cluster recover` reports about a partition. */

import { assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { assessmentLines, whyNoRecoveryNeeded } from "../../lib/cli/cluster/partition_recovery.ts";
import { membersOf } from "../../lib/manager/metadata/survivors.ts";
import {
  COORDINATOR_TOPIC,
  type PartitionStatus,
  type SalvageResponse,
  STORE_PARTITION,
  valuePartitionOf,
} from "../../lib/protocol/mod.ts";
import { broker, partition } from "./status_fixture.ts";

const brokers = ["b1", "b2", "b3"].map((id) => broker(id, { alive: id !== "b2" }));

function refusal(more: Partial<PartitionStatus>): string | null {
  const status = partition(more);
  const { members, living } = membersOf({ brokers }, status);
  return living.length * 2 > members.length ? whyNoRecoveryNeeded(status, members, living) : null;
}

Deno.test("the live and intact majority is listed", () => {
  const majority = "b3, b1 are alive and healthy, a majority of its voters b3, b1, b2";
  assertEquals(refusal({}), majority);
});

Deno.test("a quarantined replica, or a voter whose identity no longer exists, does not count as live", () => {
  assertEquals(refusal({ quarantined: ["r-b1"] }), null);
  assertEquals(refusal({ voters: ["r-b1", "r-former", "r-b2"] }), null);
});

Deno.test("a second recovery of a partition is refused while the first is in progress", () => {
  const before = "it was already recovered and continues in epoch 2: ";
  const alone = `${before}its only voter b3 is alive and healthy`;
  assertEquals(refusal({ epoch: 2, voters: ["r-b3"] }), alone);
  // Until the new voters are reported, the only voter is the survivor, which is the first replica.
  assertEquals(refusal({ epoch: 2, voters: [], replicas: ["r-b3", "r-b1", "r-b2"] }), alone);
});

Deno.test("during a move, the voter set that has lost its majority is listed", () => {
  const former = ["r-b1", "r-b2", "r-b3"];
  const next = ["r-b1", "r-b2", "r-gone"];
  const found = membersOf({ brokers }, partition({}), [former, next]);
  assertEquals(found, { members: ["b1", "b2", "(r-gone)"], living: ["b1"] });
});

/** Returns the dry run for a quarantined replica on a single server. */
function dryRun(more: Partial<PartitionStatus>, outcome: Partial<SalvageResponse>): string {
  const status = partition({ voters: ["r-b1"], quarantined: ["r-b1"], endOffset: 0, ...more });
  const log = { lastTerm: 1, lastIndex: 12, endOffset: 0 };
  const salvage = { ...log, lostOffsets: [], isCut: false, droppedEntries: 0, ...outcome };
  const survivor = {
    ...salvage,
    broker: "b1",
    replicaId: "r-b1",
    committedOffset: 0,
    isPartial: false,
    quorums: [],
    salvage,
  };
  const endOffset = Math.max(status.endOffset, salvage.endOffset);
  const replicas = { members: ["b1"], living: [], survivors: [], survivor, salvaged: survivor };
  return assessmentLines("t/0", { status, ...replicas, endOffset, nextOffset: 1e12 }, false).join(
    "\n",
  );
}

Deno.test("the dry run of a cut does not present the managers' offset as the whole loss", () => {
  const unreported = dryRun({ endOffset: 0 }, { isCut: true });
  assertMatch(unreported, /the number of lost messages is unknown/);
  assertNotMatch(unreported, /no messages|any messages$/m);
  assertMatch(dryRun({ endOffset: 2_000 }, { isCut: true }), /is 1,999\nmore may be lost/);
});

Deno.test("the dry run of an internal partition names its contents, and no messages or offsets", () => {
  const store = { topic: COORDINATOR_TOPIC, partition: STORE_PARTITION };
  const values = { topic: COORDINATOR_TOPIC, partition: valuePartitionOf(0) };
  const texts = [
    [dryRun(values, { isCut: true }), /holds step values; jobs that lose one become dead/],
    [dryRun(values, { lostOffsets: [{ from: 1, to: 2 }] }), /loses some of its step values; jobs/],
    [dryRun(values, { isCut: true, lastIndex: 0 }), /loses all of its step values/],
    [dryRun({ topic: COORDINATOR_TOPIC }, { isCut: true }), /becomes dead if its large values/],
    [dryRun(store, { isCut: true }), /key-value store.*changes to its keys after entry 12/s],
    [dryRun(store, { isCut: true, lastIndex: 0 }), /all its keys are lost/],
    [dryRun({ topic: COORDINATOR_TOPIC }, { isCut: true }), /changes to its groups/],
  ] as const;
  for (const [text, expected] of texts) {
    assertMatch(text, expected);
    assertNotMatch(text, /message|offset/);
  }
});

Deno.test("the dry run warns of later messages only if the only voter may lack some", () => {
  assertNotMatch(dryRun({ endOffset: 40 }, { endOffset: 50 }), /would be lost/);
  const warning = /from offset 50 on would be lost/;
  assertMatch(dryRun({ endOffset: 60 }, { endOffset: 50 }), warning);
  assertMatch(dryRun({ endOffset: 40 }, { endOffset: 50, isCut: true }), warning);
});
