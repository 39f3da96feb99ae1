/** This module runs the move planner on a metadata state machine until it has nothing left to do. */

import { type MovePlanOptions, planMoves } from "../../../lib/manager/metadata/move_planner.ts";
import { applyPlannedMoves } from "../../../lib/manager/metadata/moves.ts";
import { Cluster, leaderReport } from "./fixture.ts";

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

  settle(more: Partial<MovePlanOptions> = {}): void {
    const options = { isDeadTooLong: () => false, rebalancing: "auto", maxConcurrentMoves: 4 };
    for (let round = 0; round < 100; round += 1) {
      const partitions = this.partitions.map(({ raftGroupId, replicas: voters }) =>
        leaderReport({
          raftGroupId,
          voters,
          leader: voters[0],
          term: this.index,
          membershipIndex: this.index,
        })
      );
      this.report({ partitions });
      const moves = planMoves(this.machine.state, { ...options, ...more });
      if (moves.length === 0) return;
      this.run(applyPlannedMoves, { term: 1, moves });
    }
    throw new Error("the planner does not come to rest");
  }
}
