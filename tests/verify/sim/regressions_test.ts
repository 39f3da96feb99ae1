/**
 * These tests run seeds that once found a bug. Each seed is listed with the bug that makes it fail
 * if the bug is reintroduced.
 */

import { assert } from "@std/assert";
import { type SystemName, SYSTEMS } from "../../../lib/verify/sim/options.ts";
import { cleanRun, cleanSweep, seedsFrom } from "./clean_run.ts";

const SEEDS: Partial<Record<SystemName, Record<number, string>>> = {
  atm: {
    3: "an acknowledgement was sent while its entry waited for space on a full disk",
    467: "a batch over several segments was compacted before the core knew that it was applied",
    8100201: "two small jumps of a clock between two commands were mistaken for a large one",
    9103022: "a diverged follower became quiescent before the others had answered it",
    9726310: "a stored state that contradicts itself kept its node from starting",
    9827639: "a diverged late member went undetected until its group became quiescent",
  },
  kv: {
    25: "a node crashed when it found corruption in an empty log without a checkpoint",
    161: "a checkpoint discarded entries in the middle of a batch",
    220: "no node answered lease-based reads after a failed leadership transfer",
    3000634: "restored old files went unnoticed if nothing had happened since the last start",
    8000117: "the run waited for the divergence of a removed replica to be detected",
    8102423: "a replica that lagged did not answer a leader that its log did not name yet",
    9001382: "a checkpoint was corrupted after it became the log's base, before the sync",
    9822191: "corrupt entries before a log's base were requested forever without backoff",
    9823772: "a leader kept a term in which its corrupt log prevented all commits",
  },
  queue: {
    1036: "the audit read a log that was closed by a quarantine during the audit",
    50006: "the core was not notified of durable entries while later ones waited for space",
    3000722: "a command refused during a leadership transfer was counted as a timestamp",
    3100156: "two replicas differed, and the third was too far behind their logs to decide",
    4000927: "the audit missed that a deletion on a full disk had ended after the last check",
    8000459: "the detection of a divergence that returned with old files was unexpected",
    8300983: "a diverged new leader served messages before its first entry",
    9501040: "a file whose sync had failed was mistaken for corrupt when it was read",
    9501136: "the refusals of a deposed, diverged leader were trusted",
    9600333: "the messages of a removed, diverged replica were audited",
    10110098: "the audit mistook the messages before a corrupt entry for the whole log",
  },
  cluster: {
    1206: "a member that died before its coordinator took over kept its partitions for a minute",
  },
};

for (const system of SYSTEMS) {
  for (const [seed, fault] of Object.entries(SEEDS[system] ?? {})) {
    Deno.test(`seed ${seed} of ${system} is clean: ${fault}`, async () => {
      await cleanRun(Number(seed), { system });
    });
  }
}

Deno.test("cluster: a broker that was paused for hours does not stay idle for as long again", () =>
  cleanSweep(
    seedsFrom(1, 6),
    1,
    { system: "cluster", kinds: ["pause_all"], faultsMs: 2_000 },
    ({ faultsFired }) => assert(faultsFired.pause_all > 0),
  ));
