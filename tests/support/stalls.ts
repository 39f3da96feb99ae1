/** This module makes a server believe that it has stalled, without disturbing its Raft groups. */

import { ReceivedRequest } from "../../lib/base/requests/received_request.ts";
import type { StallMonitor } from "../../lib/base/requests/stall_monitor.ts";

export function stall(stalls: StallMonitor): void {
  stalls.expectTickIn(-1_000);
  stalls.elapsedMs();
}

/** Stalls the server just after its next change has passed the check on arrival. */
export function stallInsideHandler(stalls: StallMonitor): Disposable {
  const { prototype, prototype: { admitChange } } = ReceivedRequest;
  const restore = () => void (prototype.admitChange = admitChange);
  prototype.admitChange = function (this: ReceivedRequest) {
    if (this.stalls !== stalls) return admitChange.call(this);
    restore();
    stall(stalls);
    return null;
  };
  return { [Symbol.dispose]: restore };
}
