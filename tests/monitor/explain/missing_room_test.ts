/** These tests check what commands say about missing disk space and the number of replicas. */

import { assertEquals } from "@std/assert";
import { missingRoomOf } from "../../../lib/monitor/explain/remedies/missing_room.ts";
import { replicaProgressOf } from "../../../lib/monitor/explain/reports/replica_progress.ts";
import { broker, cluster, partition } from "../../manager/status_fixture.ts";

const MIB = 2 ** 20;

/** The partition has 20 MiB, and each disk 100. */
function withDisks(...usedMib: number[]) {
  const brokers = usedMib.map((used, at) =>
    broker(`b${at + 1}`, { usedBytes: used * MIB, freeBytes: (100 - used) * MIB })
  );
  return cluster({ brokers, partitions: [partition({ sizeBytes: 20 * MIB })] });
}

Deno.test("the missing space is what a disk must gain to stay below 85 % with its copy", () => {
  assertEquals(missingRoomOf(withDisks(20, 20, 20, 82)), null);
  assertEquals(missingRoomOf(withDisks(20, 20, 20, 55), ["b1"]), null);
  assertEquals(missingRoomOf(withDisks(20, 20, 20), ["b1"]), null, "no space would help");
  const missing = missingRoomOf(withDisks(20, 20, 20, 82), ["b1"]);
  assertEquals([Math.round(missing.missingBytes / MIB), missing.servers[0].server], [28, "b4"]);
});

Deno.test("a copy needs room for the growth of the spare file, unless that has its full size", () => {
  const isMissing = (unitBytes: number) => {
    const disk = (used: number) => ({
      usedBytes: used * unitBytes,
      freeBytes: (100 - used) * unitBytes,
    });
    const brokers = [20, 20, 20, 64].map((used, at) => broker(`b${at + 1}`, disk(used)));
    const partitions = [partition({ sizeBytes: 20 * unitBytes })];
    return missingRoomOf(cluster({ brokers, partitions }), ["b1"]) !== null;
  };
  assertEquals([isMissing(MIB), isMissing(1024 * MIB)], [true, false]);
});

Deno.test("a rise to five replicas needs space on two more servers", () => {
  const missing = missingRoomOf({ ...withDisks(20, 20, 20, 82, 82), replicaCount: 5 });
  assertEquals(missing.servers.map(({ server }) => server), ["b4", "b5"]);
});

Deno.test("the number of replicas holds only when the partitions have that many voters", () => {
  const replicas = ["r-b1", "r-b2", "r-b3", "r-b4", "r-b5"];
  const progress = (replicaCount: number, more: object) =>
    replicaProgressOf({ ...withDisks(0, 0, 0, 0, 0), replicaCount, partitions: [partition(more)] });
  assertEquals(progress(5, { replicas }).summary.complete, false);
  assertEquals(progress(3, { voters: replicas }).summary.complete, false);
  const { summary, notes } = progress(5, { replicas, voters: replicas });
  assertEquals([summary.complete, notes[0].slice(0, 14)], [true, "add 3 managers"]);
});
