/**
 * MACHINE. A store with its own nodes may replace a lost one, whose fencing tokens are still in use.
 * Its first entry therefore moves the revision to the time in microseconds, as in a cluster's store.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";
import { levelOf, STAND_ALONE_REVISIONS_LEVEL } from "../../base/levels.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { MAX_TIME_MS } from "./commands/skip.ts";
import { KvMachine } from "./machine.ts";

export class StandAloneMachine extends KvMachine {
  override apply(command: Uint8Array, context: ApplyContext): Packable {
    if (this.revision === 0 && levelOf(context) >= STAND_ALONE_REVISIONS_LEVEL) {
      // Unlike a skip, a gap keeps the watchers that have begun at revision 0.
      this.state.storesEvictedKeys = true;
      this.state.leaveGapTo(Math.min(context.timeMs, MAX_TIME_MS) * 1_000);
    }
    return super.apply(command, context);
  }
}
