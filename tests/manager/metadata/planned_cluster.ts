/** This module runs the move planner on a metadata state machine until it has nothing left to do. */

import { type MovePlanOptions, planMoves } from "../../../lib/manager/metadata/move_planner.ts";
import { applyPlannedMoves } from "../../../lib/manager/metadata/moves.ts";
import { createConfiguredTopic } from "../../../lib/manager/metadata/topic_options.ts";
import { coordinatorPartitionOf } from "../../../lib/protocol/jobs/coordinator_hash.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  UNTIL_DONE,
} from "../../../lib/protocol/mod.ts";
import type { Partition } from "../../../lib/manager/metadata/state.ts";
import { Cluster, leaderReport, unlimited } from "./fixture.ts";

export class PlannedCluster extends Cluster {
  /** `racks` has one character for each broker. */
  constructor(racks: string) {
    super();
    this.initialise();
    [...racks].forEach((rack, at) => this.register(`b${at + 1}`, `r-b${at + 1}`, rack));
  }

  get partitions() {
    return this.machine.state.sortedTopics().flatMap(({ partitions }) => partitions);
  }

  /** The number of user partitions that prefer each broker. */
  get leaderCounts(): number[] {
    const { state } = this.machine;
    return state.sortedBrokers().map(({ replicaId }) =>
      state.loadOf(replicaId, "messages").leaders
    );
  }

  withQueues(names: readonly string[], partitions = 1): this {
    const options = [{ name: UNTIL_DONE, value: "true" }];
    for (const name of names) {
      this.run(createConfiguredTopic, { name, partitions, settings: unlimited, options });
    }
    return this;
  }

  withCoordinators(): this {
    return this.withTopic(COORDINATOR_TOPIC, COORDINATOR_PARTITIONS);
  }

  coordinatorOf(queue: string): Partition {
    return this.partition(COORDINATOR_TOPIC, coordinatorPartitionOf(queue));
  }

  /** Returns the queues whose preferred leader is not that of their coordinator. */
  separated(queues: readonly string[]): string[] {
    return queues.filter((name) =>
      this.partition(name).replicas[0] !== this.coordinatorOf(name).replicas[0]
    );
  }

  /** Returns the number of the topics' partitions that prefer each broker. */
  leadersOf(...topics: readonly string[]): number[] {
    const { state } = this.machine;
    const partitions = topics.flatMap((name) => state.topics.get(name)!.partitions);
    return state.sortedBrokers().map(({ replicaId }) =>
      partitions.filter(({ replicas }) => replicas[0] === replicaId).length
    );
  }

  settle(more: Partial<MovePlanOptions> = {}): void {
    const options = { isDeadTooLong: () => false, rebalancing: "auto", maxConcurrentMoves: 4 };
    for (let round = 0; round < 100; round += 1) {
      const partitions = this.partitions.map(({ raftGroupId, replicas: voters }) =>
        leaderReport({
          raftGroupId,
          voters,
          leader: voters.find((id) => this.machine.state.brokerOf(id)?.alive) ?? voters[0],
          term: this.index,
          membershipIndex: this.index,
        })
      );
      this.report({ partitions });
      const moves = planMoves(this.machine.state, { ...options, level: this.level, ...more });
      if (moves.length === 0) return;
      this.run(applyPlannedMoves, { term: 1, moves });
    }
    throw new Error("the planner does not come to rest");
  }
}
