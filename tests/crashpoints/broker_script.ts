/**
 * This script runs a manager, three brokers, a partition with retention, and a producer and
 * consumer from the client library. After each crash, the simulation's final checks verify health
 * and progress, and compare every partition with the recorded acknowledgements.
 */

import { assert, assertEquals } from "@std/assert";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import type { CrashKind } from "../../lib/verify/sim/disk/disk.ts";
import { MICROTASK_TURNS } from "../../lib/verify/sim/deployment/deployment.ts";
import { goodLinks } from "../../lib/verify/sim/network/links.ts";
import { separate } from "../../lib/verify/sim/mix/cluster_plan.ts";
import { drawPlan } from "../../lib/verify/sim/mix/generator.ts";
import { MixSimulation } from "../../lib/verify/sim/mix/simulation.ts";
import { Scheduler } from "../../lib/verify/sim/scheduler.ts";
import { PAGE_BYTES } from "../../lib/consensus/storage/journal/journal_batch.ts";
import { type Attempt, DiskErrors, type ErrorPlan } from "./disk_errors.ts";
import { type Operation, SCANNER, type Script, type System } from "./sweep.ts";
import { harmful } from "./world.ts";

const VICTIM = 1;
const SEED = 1;
const RESTART_MS = 50;

const CLUSTER = {
  racks: 0,
  limits: {},
  hasOracles: true,
  heartbeatMs: 50,
  electionTimeoutMs: 300,
  liveness: { intervalMs: 300, timeToDeadMs: 2_000, takeoverMs: 10_000 },
  maintenance: { replaceAfterMs: 600_000, rebalancing: "off" },
  links: goodLinks,
  clockError: 0,
  turnMs: 0.1,
  syncMs: [0.2, 0.8],
  segmentBytes: 1_024,
  managerSegmentBytes: 65_536,
  journalBytes: 8 * PAGE_BYTES,
  retentionEveryMs: 200,
} as const;

const DRAWN = drawPlan(SEED, {
  workloads: () => ["messages", "consumers"],
  shape: () => separate(1, 3),
  cluster: CLUSTER,
  level: HIGHEST_LEVEL,
  kinds: [],
  loadMs: 900,
});
const SEND = DRAWN.events.find(({ kind }) => kind === "send")!;
/** Messages arrive steadily in one small partition, so that retention deletes some segments. */
const PLAN = {
  ...DRAWN,
  users: [],
  workloads: DRAWN.workloads.map((workload) => ({ ...workload, user: "" })),
  topics: DRAWN.topics.map(({ name }) => ({ name, partitions: 1, retentionBytes: 1_500 })),
  events: Array.from({ length: 14 }, (_, at) => ({ ...SEND, count: 2, bytes: 150, atMs: 45 * at })),
};

const STAGES = [
  "broker: registration",
  "broker: a replica is made",
  "broker: append, roll, checkpoint and retention",
] as const;
const PROOF = "proof";

interface Played {
  /**
   * The disk operations that the crashing broker completed and attempted before the final checks
   * began.
   */
  readonly operations: readonly Operation[];
  readonly attempts: readonly Attempt[];
}

async function play(
  system: System,
  after: number | null,
  how: CrashKind,
  error: ErrorPlan | null = null,
): Promise<Played> {
  const scheduler = new Scheduler(MICROTASK_TURNS);
  const simulation = new MixSimulation(PLAN, scheduler);
  const { world, world: { deployment } } = simulation;
  const victim = deployment.brokers[VICTIM];
  if (system === "windows") {
    for (const { disk } of deployment.machines) disk.followWindows(SCANNER);
  }
  const operations: Operation[] = [];
  let stage = 0;
  let count = 0;
  const errors = new DiskErrors(victim, error, {
    scheduler,
    get stage() {
      return world.isHealed ? PROOF : STAGES[stage];
    },
    crash: (kind) => deployment.crash(victim, kind, RESTART_MS),
  });
  victim.onOperation = (operation, path) => {
    if (stage === 0 && path.startsWith("groups/")) stage = 1;
    if (!world.isHealed) {
      operations.push({ stage: STAGES[stage], operation, path });
    }
    // The identity file lists the replica last.
    if (stage === 1 && operation === "rename" && path === "identity") stage = 2;
    count += 1;
    if (count === after) deployment.crash(victim, how, RESTART_MS);
  };
  // If few operations follow an error, the crash happens at the end of the script.
  world.atHealing(() => errors.crashNow());
  await simulation.run();
  assert(after === null || count > after, `the crash after operation ${after} happened`);
  for (const machine of deployment.machines) {
    assertEquals(harmful(machine), [], `what verify finds at ${machine.name}`);
  }
  assert(!errors.isPending, "the crash after the error happened");
  const attempts = errors.attempts.filter(({ stage }) => stage !== PROOF);
  return { operations, attempts };
}

export const brokerScript = scriptOn("unix");
export const windowsBrokerScript = scriptOn("windows");

function scriptOn(system: System): Script {
  return {
    stages: STAGES,
    async record() {
      const { operations } = await play(system, null, "kill");
      const shows = (stage: number, operation: string, part: string) =>
        operations.some((made) =>
          made.stage === STAGES[stage] && made.operation === operation && made.path.includes(part)
        );
      assert(shows(0, "rename", "identity"), "the identity is stored");
      assert(shows(1, "rename", "hosting"), "a replica's notes are stored");
      assert(
        operations.some(({ path }) => path.startsWith("creations/")),
        "replicas share a record",
      );
      assert(shows(2, "remove", ".unsynced"), "a replica ceases to depend on its record");
      assert(shows(2, "rename", ".snapshot.tmp"), "retention retires a checkpoint");
      assert(shows(2, "write", "journal/reserve"), "a segment gets a write buffer");
      assert(shows(2, "write", "journal/2"), "the journal's second file grows");
      assert(shows(2, "remove", ".segment"), "retention drops a segment");
      return operations;
    },
    async crashAfter(count, how) {
      await play(system, count, how);
    },
    async attempts() {
      return (await play(system, null, "kill")).attempts;
    },
    async crashAfterError(plan) {
      await play(system, null, "kill", plan);
    },
  };
}
