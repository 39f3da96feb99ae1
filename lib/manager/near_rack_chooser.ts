/**
 * The leader of the managers chooses near racks (`./metadata/near_racks.ts`) from the deliveries and
 * delays in the brokers' heartbeats. A new leader restarts the agreement, which can only delay a change.
 */

import { logFailure } from "../base/logging/failure_log.ts";
import { NEAR_RACKS_LEVEL } from "../base/levels.ts";
import { limits } from "../base/limits.ts";
import type { Access } from "../protocol/access/access.ts";
import { coordinatorPartitionOf } from "../protocol/jobs/coordinator_hash.ts";
import type { DeliveredJobs } from "../protocol/jobs/proximity.ts";
import { COORDINATOR_TOPIC, type HeartbeatBrokerRequest } from "../protocol/mod.ts";
import type { ServiceContext } from "./leadership.ts";
import {
  barOverloadedRack,
  barredMs,
  chooseNearRack,
  mayFollow,
  rackOfBroker,
} from "./metadata/near_racks.ts";
import { queueNamesByCoordinator } from "./metadata/queue_affinity.ts";
import type { Partition } from "./metadata/state.ts";
import { NearRackVotes, type Vote } from "./near_rack_votes.ts";

/**
 * The sustained delays of an event loop. A late broker seems farther away than it is, and has no room
 * for more leaders. An overloaded one adds more to a job than any leader rack saves.
 */
const DELAY_MS = { late: 10, overloaded: 20 } as const;

type Heartbeat = Pick<HeartbeatBrokerRequest, "replicaId" | "loopDelayMs" | "delivered">;

export interface NearRackChooserOptions extends ServiceContext {
  readonly access: Pick<Access, "allows">;
  /** Whether this manager may move leaders that no operator has asked it to move. */
  readonly isEnabled: boolean;
}

export class NearRackChooser {
  /** By the number of the coordinator partition. */
  private readonly votes = new Map<number, NearRackVotes>();
  private readonly lateBrokers = new Set<string>();

  constructor(private readonly options: NearRackChooserOptions) {
    options.leadership.onChange(() => {
      for (const votes of this.votes.values()) votes.restart();
      this.lateBrokers.clear();
    });
  }

  record({ replicaId, loopDelayMs, delivered }: Heartbeat): void {
    const { machine: { state }, leadership: { term, level }, isEnabled } = this.options;
    if (term === null || level < NEAR_RACKS_LEVEL) return;
    if (loopDelayMs >= DELAY_MS.late) this.lateBrokers.add(replicaId);
    else this.lateBrokers.delete(replicaId);
    if (loopDelayMs >= DELAY_MS.overloaded) this.relieve(replicaId, loopDelayMs, term);
    if (delivered === null || !isEnabled) return;
    const isLate = this.lateBrokers.values().some((id) => state.brokerOf(id)?.alive);
    if (isLate || !mayFollow(state)) {
      for (const votes of this.votes.values()) votes.restart();
    } else this.count(delivered, term);
  }

  private relieve(replicaId: string, loopDelayMs: number, term: number): void {
    const { machine: { state }, leadership, logger } = this.options;
    const broker = state.brokerOf(replicaId)!;
    const rack = rackOfBroker(broker);
    const leads = state.nearRacks.entries()
      .some(([id, near]) => near === rack && state.recordOf(id)!.leader === replicaId);
    if (!leads) return;
    logger.warn(
      "spreading the leaders of queues, because the server near their workers is overloaded",
      {
        rack,
        broker: broker.id,
        loopDelayMs,
      },
    );
    leadership.run(barOverloadedRack, { term, rack })
      .catch(logFailure(logger, "cannot spread the leaders of queues"));
  }

  private count(delivered: readonly DeliveredJobs[], term: number): void {
    const { machine: { state }, clock } = this.options;
    const queuesOf = queueNamesByCoordinator(state);
    for (
      const [number, all] of Map.groupBy(delivered, (one) => coordinatorPartitionOf(one.group))
    ) {
      const partition = state.topics.get(COORDINATOR_TOPIC)?.partitions[number];
      // With fewer replicas, the first one is the only voter.
      if (partition === undefined || partition.replicas.length < limits.partitionReplicas) continue;
      const queues = queuesOf.get(number) ?? [];
      const votes = this.votes.getOrInsertComputed(number, () => new NearRackVotes());
      const current = state.nearRacks.get(partition.raftGroupId) ?? null;
      const cast = this.votesOf(all.filter(({ group }) => queues.includes(group)));
      const rack = votes.add(queues, cast, current, clock.monotonicMs());
      if (rack === current) continue;
      votes.recordChange(clock.monotonicMs());
      this.choose(partition, rack, queues, term);
    }
  }

  /** Nobody has vouched for the jobs of a worker without a report, so they count only for their queue. */
  private votesOf(delivered: readonly DeliveredJobs[]): Vote[] {
    const keyOf = ({ group, user, near }: DeliveredJobs) =>
      JSON.stringify(near === null ? group : [user, near]);
    return Array.from(Map.groupBy(delivered, keyOf).values(), (same) => {
      const [{ group, user: name, near }] = same;
      return {
        rack: near === null ? null : this.onlyRackOf(near),
        jobs: same.reduce((sum, { jobs }) => sum + jobs, 0),
        countsFor: (queue) =>
          near === null
            ? queue === group
            : name === null || this.options.access.allows({ kind: "user", name }, "consume", queue),
      };
    });
  }

  /** Returns the rack of these brokers, unless they are in several, or it cannot or need not lead. */
  private onlyRackOf(addresses: readonly string[]): string | null {
    const { machine: { state }, leadership } = this.options;
    const brokers = [...state.brokers.values()].filter(({ id }) => !state.draining.has(id));
    const near = brokers.filter(({ address }) => addresses.includes(address));
    const [rack = null, other] = new Set(near.map(rackOfBroker));
    if (rack === null || other !== undefined) return null;
    if (brokers.every((broker) => rackOfBroker(broker) === rack)) return null;
    return barredMs(state, rack, leadership.logTimeMs()) > 0 ? null : rack;
  }

  private choose(
    { raftGroupId }: Partition,
    rack: string | null,
    queues: readonly string[],
    term: number,
  ): void {
    const { leadership, logger } = this.options;
    const fields = { coordinator: raftGroupId, queues: queues.length, first: queues[0] };
    if (rack === null) {
      logger.info("spreading the leaders of queues, because no rack is nearest any more", fields);
    } else logger.info("moving the leaders of queues near their workers", { rack, ...fields });
    leadership.run(chooseNearRack, { term, raftGroupId, rack })
      .catch(logFailure(logger, "cannot move the leaders of queues"));
  }
}
