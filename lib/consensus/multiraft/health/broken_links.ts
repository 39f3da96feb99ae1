/**
 * This module tells a broken link from a peer that is down. A link is broken if it does not work
 * although the peer is known to be running, because it still sends pings or a third process reaches
 * it. A process that is late misses timeouts on sound links, so its failures prove nothing.
 */

import type { EventLoopDelay } from "../../../base/load/event_loop_delay.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import type { LinkState } from "../../net/peers.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { LastingFault } from "./lasting_fault.ts";

interface Observation extends Pick<LinkState, "peer" | "isWorking" | "isHeard"> {
  readonly report?: LinkState["report"];
}

export class BrokenLinks {
  private readonly faults = new Map<ReplicaId, LastingFault>();

  constructor(
    private readonly logger: Logger,
    private readonly nameOf: (peer: ReplicaId) => string,
    private readonly loopDelay: Pick<EventLoopDelay, "isLate">,
  ) {}

  /** The peers at the other ends of the broken links. */
  get peers(): ReplicaId[] {
    return [...this.faults].filter(([, { isActive }]) => isActive).map(([peer]) => peer);
  }

  get names(): string[] {
    return this.peers.map(this.nameOf);
  }

  /** Call it periodically with all links. `running` has the peers that a third process reaches. */
  observe(
    links: readonly Observation[],
    running: ReadonlySet<ReplicaId>,
  ): void {
    const known = new Set(links.map(({ peer }) => peer));
    for (const peer of this.faults.keys()) if (!known.has(peer)) this.faults.delete(peer);
    for (const { peer, isWorking, isHeard, report } of links) {
      if (!isWorking && (this.loopDelay.isLate || isHeard && report?.isLate)) continue;
      const fault = this.faults.get(peer) ?? new LastingFault();
      this.faults.set(peer, fault);
      const wasActive = fault.isActive;
      fault.observe(!isWorking && (isHeard || running.has(peer)));
      if (fault.isActive === wasActive) continue;
      const fields = { peer: this.nameOf(peer) };
      if (fault.isActive) this.logger.warn("the link to a running server is broken", fields);
      else if (isWorking) this.logger.info("the link to a server works again", fields);
    }
  }
}
