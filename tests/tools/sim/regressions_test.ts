/** Seeds that once found a fault, with the fault that each shows when it is put back. */

import { assertEquals } from "@std/assert";
import { type SystemName, SYSTEMS } from "../../../lib/tools/sim/options.ts";
import { cleanRun } from "./clean_run.ts";

const SEEDS: Partial<Record<SystemName, Record<number, string>>> = {
  atm: {
    3: "an acknowledgement left while its entry waited for room on a full disk",
    467: "a batch over several segments was compacted before the core knew that it was applied",
    8100201: "two small jumps of a clock between two commands passed for a large one",
    9103022: "a follower with another state rested before the others had answered it",
    9726310: "a stored state that contradicts itself kept its node from starting",
    9827639: "a wrong state of a member that came late was not found before its group rested",
  },
  kv: {
    161: "a checkpoint let entries go in the middle of a batch of them",
    220: "after a failed transfer nobody answered reads under the lease",
    3000634: "old files were put back unnoticed where nothing had happened since the last start",
    8000117: "the wrong state of a replica that was removed was waited for",
    8102423: "a replica that lagged did not answer a leader that its log did not name yet",
    9001382: "a checkpoint rotted between the note that the log begins with it and its sync",
    9822191: "rot before a log's base was asked about without a pause, and never given up",
    9823772: "a leader kept a term in which it could commit nothing because of its rot",
  },
  queue: {
    1036: "the audit read a log that was closed by a quarantine during the audit",
    50006: "the core did not learn what was durable while later entries waited for room",
    3000722: "a command that a leader refused while it handed over passed for a stamp",
    3100156: "two replicas differed, and the third was too far behind their logs to decide",
    4000927: "the audit missed that a drop on a full disk had ended after the last look",
    8000459: "a wrong state that came back with old files was not expected to be found",
    8300983: "a new leader whose state was wrong gave messages before its first entry",
    9501040: "a file whose sync had failed passed for rotted when it was read",
    9501136: "the refusals of a deposed leader whose state had become wrong were believed",
    9600333: "the messages of a removed replica whose state had become wrong were audited",
    10110098: "the audit took what a fetch gives before rotted messages for all there is",
  },
  cluster: {
    1206: "a member that died before its home took over kept its partitions for a minute",
  },
};

for (const system of SYSTEMS) {
  for (const [seed, fault] of Object.entries(SEEDS[system] ?? {})) {
    Deno.test(`seed ${seed} of ${system} is clean: ${fault}`, async () => {
      await cleanRun(Number(seed), { system });
    });
  }
}

Deno.test("seed 19 of cluster is clean: a broker that was paused for hours rested as long again", async () => {
  const { faultsFired } = await cleanRun(19, {
    system: "cluster",
    kinds: ["pause_all"],
    faultsMs: 2_000,
  });
  assertEquals(faultsFired.pause_all, 1);
});
