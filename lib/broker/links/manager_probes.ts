/**
 * This module checks the links from a separate broker to the managers, which are not its Raft peers
 * and so get no pings. It reports a broken link to the managers that it can reach, and they move
 * their leadership away from the one that it cannot.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { EventLoopDelay } from "../../base/load/event_loop_delay.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { every } from "../../base/async/periodic.ts";
import { BrokenLinks } from "../../consensus/multiraft/health/broken_links.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { callMethod } from "../../protocol/calls.ts";
import { checkLinksMethod, type ManagerMetadata } from "../../protocol/mod.ts";

const PROBE_INTERVAL_MS = 2_000;
const PROBE_TIMEOUT_MS = 1_500;

export class ManagerProbes {
  readonly links: BrokenLinks;
  /** The managers according to the latest metadata. */
  managers: readonly ManagerMetadata[] = [];
  private timer: Timer | null = null;

  constructor(
    private readonly caller: Caller,
    private readonly clock: Clock,
    logger: Logger,
    loopDelay: EventLoopDelay,
  ) {
    this.links = new BrokenLinks(
      logger,
      (peer) => this.managers.find(({ replicaId }) => replicaId === peer)?.id ?? peer,
      loopDelay,
    );
  }

  start(): void {
    this.timer = every(this.clock, PROBE_INTERVAL_MS, () => void this.probeAll());
  }

  stop(): void {
    this.timer?.cancel();
  }

  private async probeAll(): Promise<void> {
    // A single manager has no witness, and no other could take over.
    const managers = this.managers.length > 1 ? this.managers : [];
    const probes = await Promise.all(managers.map((manager) => this.probe(manager)));
    this.links.observe(probes, new Set(probes.flatMap(({ reached }) => reached)));
  }

  private async probe({ replicaId: peer, address }: ManagerMetadata) {
    const request = { broken: this.links.peers };
    const { isWorking, reached } = await callMethod(
      this.caller,
      address,
      checkLinksMethod,
      request,
      PROBE_TIMEOUT_MS,
    ).then(
      (response) => ({ isWorking: true, reached: response.reached }),
      // A refusal shows a working link too.
      (thrown) => ({ isWorking: toTrilogError(thrown).answered, reached: [] }),
    );
    return { peer, isWorking, isHeard: false, reached };
  }
}
