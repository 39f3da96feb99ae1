/**
 * This module answers whether a server has caught up since its start, for
 * `/health/ready?caught_up=true`. An inquiry reads the status and the metrics of all servers, so it is
 * no longer made once it has succeeded.
 */

import { resolvesWithin } from "../base/async/retry.ts";
import { toTrilogError } from "../base/errors.ts";
import type { Logger } from "../base/logging/logger.ts";
import { counted } from "../base/text/units.ts";
import type { Clock } from "../base/time/clock.ts";
import { groupsAwaiting } from "../monitor/explain/reports/catching_up.ts";
import { readContacts } from "../monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../monitor/explain/evidence.ts";
import type { Client } from "../client/client.ts";
import { clusterStatusMethod } from "../protocol/mod.ts";

/** It allows for a busy server with many partitions. An inquiry may outlast the request that began it. */
const INQUIRY_STEP_MS = 5_000;
/** The route needs no login, so its callers must not decide how often all servers are asked. */
const PAUSE_MS = 1_000;
const UNKNOWN = "this server cannot tell yet whether it has caught up";

export interface CatchUpProbeOptions {
  readonly client: Pick<Client, "managers" | "askServer">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The identity of this server's manager, or of its broker if it has no manager. */
  readonly identity: string;
}

export class CatchUpProbe {
  private readonly startedMs: number;
  private lastObstacle: string | null = UNKNOWN;
  private inquiry: Promise<void> | null = null;
  private nextInquiryMs = -Infinity;

  constructor(private readonly options: CatchUpProbeOptions) {
    this.startedMs = options.clock.monotonicMs();
  }

  /** Returns why the server has not caught up, or null. The text names no other server and no topic. */
  async obstacle(deadlineMs: number): Promise<string | null> {
    const { clock } = this.options;
    if (this.lastObstacle === null) return null;
    if (clock.monotonicMs() >= this.nextInquiryMs) this.inquiry ??= this.inquire();
    if (this.inquiry !== null) await resolvesWithin(clock, deadlineMs, this.inquiry);
    return this.lastObstacle;
  }

  private async inquire(): Promise<void> {
    const { clock, logger } = this.options;
    this.lastObstacle = await this.readObstacle().catch((thrown) => {
      const reason = toTrilogError(thrown).message;
      logger.info("cannot tell whether this server has caught up", { reason });
      return UNKNOWN;
    });
    this.nextInquiryMs = clock.monotonicMs() + PAUSE_MS;
    this.inquiry = null;
  }

  private async readObstacle(): Promise<string | null> {
    const { client, clock, identity } = this.options;
    const runningMs = clock.monotonicMs() - this.startedMs;
    const request = { consistency: "linearizable" } as const;
    const status = await client.managers.request(clusterStatusMethod, request, INQUIRY_STEP_MS);
    const contacts = await readContacts(status, client.askServer.bind(client), INQUIRY_STEP_MS);
    const count = groupsAwaiting(identity, evidenceOf(status, { contacts }), runningMs);
    return count === 0 ? null : `this server has not caught up in ${counted(count, "Raft group")}`;
  }
}
