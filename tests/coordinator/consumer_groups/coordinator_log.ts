/**
 * This module provides the log of a coordinator partition with instant replication, which
 * successive leaders write to.
 */

import { ClusterTime } from "../../../lib/consensus/multiraft/time/cluster_time.ts";
import type { Clock } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { type CoordinatorCommand, encodeCommand } from "../../../lib/coordinator/commands.ts";
import type { CoordinatorLeadership } from "../../../lib/coordinator/leadership.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";

export class CoordinatorLog {
  machine = new GroupMachine();
  index = 0;
  term = 1;
  /** The number of further entries that the log accepts. */
  remainingEntries = Infinity;
  /** The number of upcoming entries whose results are lost. */
  resultsToLose = 0;

  constructor(readonly clock: Clock = systemClock, readonly number = 0) {}

  /** Applies a command. `term` is the term of the leader that proposed it. */
  apply(command: CoordinatorCommand, term = this.term): Packable {
    return this.append(encodeCommand(command, term));
  }

  protected nextLeadership(): CoordinatorLeadership {
    const { clock, machine, number: coordinatorPartition } = this;
    const term = ++this.term;
    const propose = async (command: Uint8Array) => {
      await Promise.resolve();
      const unknown = new TrilogError("outcome_unknown", "Cannot tell: test");
      if (this.remainingEntries-- <= 0) throw unknown;
      const response = this.append(command);
      if (this.resultsToLose === 0) return { response };
      this.resultsToLose -= 1;
      throw unknown;
    };
    const isOver = () => this.term !== term;
    const logTimeMs = () => clock.wallMs();
    return {
      clock,
      logger: silentLogger,
      machine,
      coordinatorPartition,
      term,
      isOver,
      logTimeMs,
      time: new ClusterTime(clock),
      propose,
    };
  }

  private append(command: Uint8Array): Packable {
    const context = { index: ++this.index, term: this.term, timeMs: this.clock.wallMs() };
    return this.machine.apply(command, context);
  }
}
