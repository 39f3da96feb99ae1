/**
 * This property test restores one backup without merging, and again through a random series of
 * interrupted runs that merge differently. Both clusters must have the same messages and gaps.
 * `TRILOG_BACKUP_SEEDS=100-200` runs other seeds.
 */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { type Part, readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { BatchMerger, MERGED_BYTES } from "../../../lib/cli/backup/batch_merger.ts";
import { checkRestorable, RESTORE_LIMITS } from "../../../lib/cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { RESTORE_CLIENT_NAME } from "../../../lib/protocol/mod.ts";
import { beforeRequests, ONE_SERVER, World } from "../../support/backup_world.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { writtenFile } from "./files.ts";
import { batchesOf, contentOf, restoreStream } from "./streams.ts";
import { Workload } from "./workload.ts";

const DEFAULT_SEEDS = `1-${sweepSize({ sample: 2, full: 8 })}`;
const [FIRST_SEED, LAST_SEED] = (Deno.env.get("TRILOG_BACKUP_SEEDS") ?? DEFAULT_SEEDS).split("-")
  .map(Number);
const INTERRUPTIONS = 8;

/** Returns the parts of an unmerged backup under load, with gaps as an unclean recovery leaves them. */
async function partsUnderLoad(seed: number, random: Prng): Promise<Part[]> {
  const source = await World.start(seed, ONE_SERVER);
  const load = new Workload(source, random.fork());
  await load.start();
  const producer = source.client.producer({ compression: "none" });
  for (let count = 0; count < 150; count += 1) {
    const [topic, key] = [random.pick(["plain", "table"]), `k${random.below(40)}`];
    const headers = [{ key: "count", value: String(count) }];
    await source.settle(producer.send(topic, { key, value: `v${count}`, headers }));
    await source.cluster.run(20);
  }
  const file = await source.backUp({ limits: { mergedBytes: 0 } });
  await load.stop();
  return [...readBackup(file)].flatMap((part): Part[] => {
    if (part.kind === "batch" && random.chance(0.03)) return [];
    // Retention and compaction would change the two restored clusters at different times.
    return [part.kind === "topic" ? { ...part, retentionBytes: 0, options: null } : part];
  });
}

function mergedFile(parts: readonly Part[], mergedBytes: number): string {
  const result: Part[] = [];
  const merger = new BatchMerger((part) => result.push(part), mergedBytes);
  for (const part of parts) merger.add(part);
  return writtenFile(result);
}

/** Returns whether the run has finished. It fails at its `failsAt`-th request with batches. */
async function attempt(world: World, file: string, random: Prng, failsAt: number) {
  const sizes = {
    ...RESTORE_LIMITS,
    requestBatches: random.between(1, 6),
    mergedBytes: random.pick([0, 200, MERGED_BYTES]),
  };
  const program = world.newProgram(RESTORE_CLIENT_NAME);
  let requests = 0;
  beforeRequests(program, (method) => {
    if (method !== "broker.restore_batches" || ++requests < failsAt) return;
    throw new TrilogError("cancelled", "interrupted");
  });
  const bytes = Deno.readFileSync(file);
  const length = failsAt < Infinity && random.chance(0.5) ? random.below(bytes.length) : Infinity;
  try {
    if (random.chance(0.5)) {
      await restoreStream(world, bytes.subarray(0, length), { sizes, program });
    } else {
      const restore = new ResumableRestore(
        program.client,
        checkRestorable(file),
        { add() {} },
        sizes,
      );
      await world.settle(restore.run());
    }
    return true;
  } catch (thrown) {
    if (failsAt === Infinity || !["cancelled", "corrupt"].includes(thrown.code)) throw thrown;
    return false;
  }
}

for (let seed = FIRST_SEED; seed <= LAST_SEED; seed += 1) {
  Deno.test(`a merged backup restores the same messages as an unmerged one: seed ${seed}`, async () => {
    const random = new Prng(seed);
    const parts = await partsUnderLoad(seed, random);
    const files = [0, 300, MERGED_BYTES].map((mergedBytes) => mergedFile(parts, mergedBytes));
    const [unmerged, , merged] = files;
    const headers = batchesOf(unmerged).map((batch) => readBatchHeader(batch));
    assert(headers.some(({ count }) => count === 0), "a transaction was aborted or open");
    assert(headers.some(({ count, offsets }) => count > 0 && count < offsets), "it has compacted");
    assert(batchesOf(merged).length < 0.8 * headers.length, "batches were merged");

    const [expected, actual] = [await World.start(1, ONE_SERVER), await World.start(2, ONE_SERVER)];
    await expected.settle(
      expected.startRestore(unmerged, { ...RESTORE_LIMITS, mergedBytes: 0 }).done,
    );
    let interruptions = 0;
    while (
      interruptions < INTERRUPTIONS &&
      !await attempt(actual, random.pick(files), random, interruptions ? random.between(2, 25) : 2)
    ) interruptions += 1;
    assert(interruptions > 0, "a run was interrupted");
    await attempt(actual, merged, random, Infinity);
    for (const world of [expected, actual]) await world.cluster.run(1_000);

    let [messages, gaps] = [0, 0];
    for (const { kind, topic, partition } of parts) {
      if (kind !== "partition") continue;
      const content = await contentOf(expected, topic, partition);
      assertEquals(await contentOf(actual, topic, partition), content, `${topic}/${partition}`);
      [messages, gaps] = [messages + content.records.length, gaps + content.lost.length];
    }
    assertEquals(files.map((file) => checkRestorable(file).messages), files.map(() => messages));
    assert(gaps > 0, "the backup has gaps");
  });
}
