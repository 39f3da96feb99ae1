/**
 * This module ends the probations of brokers in the leader rack or a near rack
 * (`./metadata/leader_rack.ts`). It runs on the leader of the managers. A new leader restarts the count,
 * which can only delay a return.
 */

import { BackgroundTasks } from "../base/async/background_tasks.ts";
import { RunningTime } from "../base/time/running_time.ts";
import { relaxProbation } from "./metadata/leader_rack.ts";
import type { Probation } from "./metadata/state.ts";
import type { ServiceContext } from "./leadership.ts";

/** The time for which a broker must run before it leads again. It doubles with each relapse. */
const PROBATION_MS = { first: 30_000, longest: 16 * 60_000 } as const;
/** A failure that comes later than this after a probation is not a relapse. */
const RELAPSE_MS = 30 * 60_000;

export class ProbationTimer {
  /** Each failure replaces the record of a probation, which restarts its count. */
  private healthySinceMs = new WeakMap<Probation, number>();
  private readonly runningTime: RunningTime;
  private readonly tasks: BackgroundTasks;

  constructor(private readonly context: ServiceContext) {
    this.runningTime = new RunningTime(context.clock);
    this.tasks = new BackgroundTasks(context.logger, "cannot end the probation of a broker");
    context.leadership.onChange(() => this.healthySinceMs = new WeakMap());
  }

  /** Call it regularly while this manager is the leader. */
  check(term: number): void {
    const { machine: { state }, leadership, logger } = this.context;
    for (const probation of state.probations.values()) {
      const nowMs = this.runningTime.nowMs();
      const { broker, version, isActive } = probation;
      const { alive, replicaId } = state.brokers.get(broker)!;
      const isHealthy = alive && !state.silences.has(replicaId);
      const sinceMs = isHealthy ? this.healthySinceMs.get(probation) ?? nowMs : nowMs;
      this.healthySinceMs.set(probation, sinceMs);
      if (nowMs - sinceMs < durationMsOf(probation) || this.tasks.isBusy()) continue;
      if (isActive) logger.info("returning leaderships to the leader rack", { broker });
      this.tasks.start(() => leadership.run(relaxProbation, { term, broker, version }));
    }
  }
}

function durationMsOf({ isActive, relapses }: Probation): number {
  return isActive ? Math.min(PROBATION_MS.first * 2 ** relapses, PROBATION_MS.longest) : RELAPSE_MS;
}
