/**
 * This module builds the simulation for a plan, which describes a run as data (see `run_plan.ts`).
 * The lab's own cluster has one Raft group and no random faults, and runs slowly enough to watch.
 */

import { SERVED_LEVEL } from "../../../base/levels.ts";
import { limits } from "../../../base/limits.ts";
import { Prng } from "../../../base/prng.ts";
import { BankMachine } from "../../../apps/bank/machine.ts";
import { bankWorkload } from "../../../verify/sim/groups/bank.ts";
import { Cluster } from "../../../verify/sim/groups/cluster.ts";
import { GroupSimulation } from "../../../verify/sim/groups/group_simulation.ts";
import { kvWorkload } from "../../../verify/sim/groups/kv.ts";
import { Operator } from "../../../verify/sim/groups/operator.ts";
import { FAULT_KINDS, type SimOptions } from "../../../verify/sim/options.ts";
import { optionsOf } from "../../../verify/sim/seed_options.ts";
import { QueueSystem } from "../../../verify/sim/groups/queue_system.ts";
import { scheduleOf } from "../../../verify/sim/faults.ts";
import type { Scheduler } from "../../../verify/sim/scheduler.ts";
import { SessionSystem } from "../../../verify/sim/groups/session_system.ts";
import type { HostedSystem } from "../../../verify/sim/groups/system.ts";
import { BareLog } from "./bare_log.ts";
import { MISTAKES } from "./mistakes.ts";
import type { RunPlan } from "./run_plan.ts";
import { groupSystemOf } from "../../../verify/sim/groups/systems.ts";

/** The interface that both kinds of simulation offer to a session. */
export interface LabSimulation {
  readonly cluster: Cluster;
  readonly operator: Operator;
  /** Runs the simulation. Rejects if an invariant is violated. */
  run(): Promise<void>;
}

/** The range of network delays. All other timings are chosen to match it. */
export const FLIGHT_MS = [40, 80] as const;

const LAB_OPTIONS = {
  groups: 1,
  clients: 0,
  heartbeatMs: 200,
  electionTimeoutMs: 1_000,
  link: { loss: 0, replay: 0, replayDelayMs: 0, delayMs: FLIGHT_MS, reorder: false },
  clockError: 0,
  turnMs: 0.1,
  syncMs: [5, 15],
  journalBytes: 0,
  // A few dozen commands fill a segment, so that checkpoints and snapshots occur in a short run.
  segmentBytes: 2_048,
  // Each entry is sent in its own message, so that the user can watch each entry travel.
  appendBytes: 1,
  inflightMessages: 8,
  cacheBytes: limits.entryCacheBytes,
  victims: 1,
  sliceBytes: limits.checkpointSliceBytes,
  // Idle groups do not switch to coalesced heartbeats, because such a group would show no election
  // timers.
  quiesceAfterMs: Number.MAX_SAFE_INTEGER,
  faultsMs: 0,
  faultEveryMs: null,
  kinds: [],
} as const;

/** Creates the simulation that a plan describes, on the given scheduler. */
export function newSimulation(plan: RunPlan, scheduler: Scheduler): LabSimulation {
  if (plan.world === "sim") return seededSimulation(plan, scheduler);
  const { nodes, seed, system, leases } = plan;
  const options: SimOptions = {
    ...LAB_OPTIONS,
    system: system === "log" ? "atm" : system,
    nodes,
    leases,
  };
  const cluster = new Cluster(scheduler, options, newSystem(plan, options), new Prng(seed).fork());
  cluster.network.peersNoticeExits = false;
  const operator = new Operator(cluster);
  const run = async () => {
    // An entry that raises the level would make every log differ from those in the Raft paper.
    cluster.bootstrap({ level: SERVED_LEVEL });
    operator.start();
    await scheduler.runUntil(Infinity);
  };
  return { cluster, operator, run };
}

/** Creates exactly the same simulation as `trilog sim --seed`. */
function seededSimulation({ seed, system, faults }: RunPlan, scheduler: Scheduler): LabSimulation {
  const name = system === "log" ? "atm" : system;
  const kinds = FAULT_KINDS.filter((kind) => faults?.includes(kind));
  const options = optionsOf(seed, faults === null ? { system: name } : { system: name, kinds });
  return new GroupSimulation(
    seed,
    options,
    scheduleOf(seed, options),
    scheduler,
    groupSystemOf(options),
  );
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
          if (mistake !== null) MISTAKES[mistake].patchMachine?.(machine);
          return machine;
        },
      });
    case "kv":
      return new SessionSystem(options, kvWorkload);
    case "queue":
      return new QueueSystem(options);
  }
}
