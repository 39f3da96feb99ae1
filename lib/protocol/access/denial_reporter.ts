/**
 * This module sends a broker's refusals to the managers' audit log. A refused worker is usually
 * restarted in a loop, so repetitions are left out and each user has a limit.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { recordAuditMethod } from "../users.ts";
import { principalName } from "./access.ts";
import type { ManagerRequests } from "./delegation.ts";
import { logUnrecorded } from "./unrecorded_audit.ts";

export interface DenialReporterOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly client: { readonly managers: ManagerRequests; readonly newRequestId: () => string };
}

const WINDOW_MS = 60_000;
const MAX_PER_USER = 8;
const REQUEST_MS = 5_000;

export class DenialReporter {
  /** The operations that were reported in the current window, by user. */
  private readonly reported = new Map<string, Set<string>>();
  private windowEndMs = -Infinity;

  constructor(private readonly options: DenialReporterOptions) {}

  /** Reports an operation in the background if it has failed for lack of a permission. */
  report({ principal, from }: Call, action: string, thrown: unknown): void {
    const { clock, logger, client } = this.options;
    const { code } = toTrilogError(thrown);
    if (code !== "not_authorized") return;
    if (clock.monotonicMs() >= this.windowEndMs) {
      this.reported.clear();
      this.windowEndMs = clock.monotonicMs() + WINDOW_MS;
    }
    const who = principalName(principal);
    const actions = this.reported.getOrInsert(who, new Set());
    if (actions.has(action) || actions.size >= MAX_PER_USER) return;
    actions.add(action);
    const entry = { who, from, act: action, outcome: code };
    const request = { requestId: client.newRequestId(), ...entry };
    client.managers.request(recordAuditMethod, request, REQUEST_MS)
      .catch((failure) => logUnrecorded(logger, entry, failure));
  }
}
