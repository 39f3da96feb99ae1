/**
 * This module reaches into the brokers for the workload `history`. It records every result that a
 * replica stores, because results may be evicted before a client can read them, and it lets the
 * history's topic refuse appends while all other topics work.
 */

import { TrilogError } from "../../../../../base/errors.ts";
import type { GroupMachine } from "../../../../../coordinator/machine.ts";
import type {
  GroupResults,
  StoredResult,
} from "../../../../../coordinator/jobs/results/group_results.ts";
import { identityOfEntry } from "../../../../../protocol/jobs/job_history.ts";
import type { ServedReplica } from "../../../../../partition/replica/served_replica.ts";
import type { MixWorld } from "../../world.ts";
import { HISTORY, QUEUE } from "./settings.ts";

export interface Ending {
  readonly result: StoredResult;
  readonly partition: number;
  /** The time of the scheduler at which the first replica has stored the result. */
  readonly seenMs: number;
}

export type Refusal = "overloaded" | "disk_full";

export class HistoryReplicas {
  /** The endings by the identities of their entries. */
  readonly endings = new Map<string, Ending>();
  /** The current reasons for which the history's topic refuses appends. The first one counts. */
  readonly refusals = new Set<{ readonly code: Refusal }>();
  private readonly nextSequences = new WeakMap<GroupResults, number>();
  private readonly refusing = new WeakSet<ServedReplica>();

  constructor(private readonly world: MixWorld) {
    world.scheduler.afterEachStep(() => {
      // A restore stores old results again, with other times.
      for (const { machine } of world.deployment.coordinatorsOf(QUEUE)) {
        this.record(machine, world.isApplicationRunning);
      }
      if (this.refusals.size > 0) this.installRefusal();
    });
  }

  /** Returns whether any leader has entries or a gap that it has not appended yet. */
  get isBehind(): boolean {
    return this.world.deployment.coordinatorsOf(QUEUE).some(({ replica, machine }) =>
      replica.isLeader && machine.results.of(QUEUE)?.hasUnfinishedHistory
    );
  }

  private record(machine: GroupMachine, isNew: boolean): void {
    const results = machine.results.of(QUEUE);
    const from = results && (this.nextSequences.get(results) ?? results.cursor?.next);
    if (results === undefined || from === undefined) return;
    this.nextSequences.set(results, results.nextSequence);
    if (!isNew || from === results.nextSequence) return;
    for (const result of results.oldestFirst(Math.max(from, results.cursor?.next ?? Infinity))) {
      const { raftGroupId, partition } = machine.sharePartition(result.sharePartition)!;
      const { offset, endedAtMs: endedAtLogMs } = result;
      const identity = identityOfEntry({ group: QUEUE, raftGroupId, offset, endedAtLogMs });
      this.endings.getOrInsert(identity, { result, partition, seenMs: this.world.nowMs });
    }
  }

  private installRefusal(): void {
    for (const { hosting } of this.world.deployment.runningBrokers) {
      for (const served of hosting.served()) {
        if (served.topic !== HISTORY || this.refusing.has(served)) continue;
        this.refusing.add(served);
        const { memory } = served;
        served.memory = {
          smallestBudget: () => memory.smallestBudget(),
          reportedTables: () => memory.reportedTables(),
          isUsedUp: (share) => memory.isUsedUp(share),
          requireRoom: (action, share) => {
            const [refusal] = this.world.isApplicationRunning ? this.refusals : [];
            if (refusal) throw new TrilogError(refusal.code, `Cannot ${action}: it is stalled`);
            memory.requireRoom(action, share);
          },
        };
      }
    }
  }
}
