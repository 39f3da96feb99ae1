/** A cluster for the lab: quiet, at a pace that eyes can follow, with one group. */

import { limits } from "../../../base/limits.ts";
import { Prng } from "../../../base/prng.ts";
import { BankMachine } from "../../../apps/bank/machine.ts";
import { bankWorkload } from "../../sim/bank.ts";
import { Cluster } from "../../sim/cluster.ts";
import { GroupSimulation } from "../../sim/group_simulation.ts";
import { kvWorkload } from "../../sim/kv.ts";
import { Operator } from "../../sim/operator.ts";
import { FAULT_KINDS, type SimOptions } from "../../sim/options.ts";
import { optionsOf } from "../../sim/seed_options.ts";
import { QueueSystem } from "../../sim/queue_system.ts";
import { scheduleOf } from "../../sim/faults.ts";
import type { Scheduler } from "../../sim/scheduler.ts";
import { SessionSystem } from "../../sim/session_system.ts";
import type { HostedSystem } from "../../sim/system.ts";
import { BareLog } from "./bare_log.ts";
import { MISTAKES } from "./mistakes.ts";
import type { RunPlan } from "./run_plan.ts";

/** What a run of either kind offers to its observer. */
export interface Watched {
  readonly cluster: Cluster;
  readonly operator: Operator;
  /** Rejects with what broke. */
  run(): Promise<void>;
}

/** Usual time of a message on its way; everything else is chosen to fit. */
export const FLIGHT_MS = [40, 80] as const;

const WORLD = {
  groups: 1,
  clients: 0,
  heartbeatMs: 200,
  electionTimeoutMs: 1_000,
  link: { loss: 0, replay: 0, replayDelayMs: 0, delayMs: FLIGHT_MS, reorder: false },
  clockError: 0,
  turnMs: 0.1,
  syncMs: [5, 15],
  journalBytes: 0,
  // A few dozen commands fill a segment, so that checkpoints and snapshots can be seen.
  segmentBytes: 2_048,
  // Each entry travels by itself, so that it can be followed.
  appendBytes: 1,
  inflightMessages: 8,
  cacheBytes: limits.entryCacheBytes,
  victims: 1,
  sliceBytes: limits.checkpointSliceBytes,
  // Every group keeps its own heartbeats: quiescent groups would show no election timers.
  quiesceAfterMs: Number.MAX_SAFE_INTEGER,
  faultsMs: 0,
  faultEveryMs: null,
  kinds: [],
} as const;

/** The run that a plan describes, on a scheduler of its own. */
export function newSimulation(plan: RunPlan, scheduler: Scheduler): Watched {
  if (plan.world === "sim") return seededSimulation(plan, scheduler);
  const { nodes, seed, system, leases } = plan;
  const options: SimOptions = {
    ...WORLD,
    system: system === "log" ? "atm" : system,
    nodes,
    leases,
  };
  const cluster = new Cluster(scheduler, options, newSystem(plan, options), new Prng(seed).fork());
  cluster.network.announcesEnds = false;
  const operator = new Operator(cluster);
  const run = async () => {
    cluster.bootstrap();
    operator.start();
    await scheduler.runUntil(Infinity);
  };
  return { cluster, operator, run };
}

/** The very run of `trilog sim --seed`. */
function seededSimulation({ seed, system, faults }: RunPlan, scheduler: Scheduler): Watched {
  const name = system === "log" ? "atm" : system;
  const kinds = FAULT_KINDS.filter((kind) => faults?.includes(kind));
  const options = optionsOf(seed, faults === null ? { system: name } : { system: name, kinds });
  return new GroupSimulation(seed, options, scheduleOf(seed, options), scheduler);
}

function newSystem({ system, mistake }: RunPlan, options: SimOptions): HostedSystem {
  switch (system) {
    case "log":
      return new BareLog();
    case "atm":
      return new SessionSystem(options, {
        ...bankWorkload,
        newMachine: () => {
          const machine = new BankMachine();
          if (mistake !== null) MISTAKES[mistake].spoil?.(machine);
          return machine;
        },
      });
    case "kv":
      return new SessionSystem(options, kvWorkload);
    case "queue":
      return new QueueSystem(options);
  }
}
