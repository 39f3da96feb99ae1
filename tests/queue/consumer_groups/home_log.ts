/** A home whose log one leader after the other writes; replication is instant. */

import type { Clock } from "../../../lib/base/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { encodeCommand, type HomeCommand } from "../../../lib/queue/groups/commands.ts";
import type { HomeLeadership } from "../../../lib/queue/groups/leadership.ts";
import { GroupMachine } from "../../../lib/queue/groups/machine.ts";

export class HomeLog {
  machine = new GroupMachine();
  index = 0;
  term = 1;
  /** Entries that are still accepted. */
  room = Infinity;
  /** Answers of the next entries that get lost. */
  lost = 0;

  constructor(readonly clock: Clock = systemClock, readonly number = 0) {}

  /** `term`: that of the leader who has decided it. */
  apply(command: HomeCommand, term = this.term): Packable {
    return this.append(encodeCommand(command, term));
  }

  protected nextLeadership(): HomeLeadership {
    const { clock, machine, number: home } = this;
    const term = ++this.term;
    const propose = async (command: Uint8Array) => {
      await Promise.resolve();
      const unknown = new TrilogError("outcome_unknown", "Cannot tell: test");
      if (this.room-- <= 0) throw unknown;
      const answer = this.append(command);
      if (this.lost === 0) return { answer };
      this.lost -= 1;
      throw unknown;
    };
    const isOver = () => this.term !== term;
    const stampMs = () => clock.wallMs();
    return { clock, logger: silentLogger, machine, home, term, isOver, stampMs, propose };
  }

  private append(command: Uint8Array): Packable {
    const context = { index: ++this.index, term: this.term, timeMs: this.clock.wallMs() };
    return this.machine.apply(command, context);
  }
}
