/**
 * This module implements leader leases (thesis 6.4.1), which `leaseMs` enables. A lease starts when
 * the leader sends a round that a quorum then responds to. It is measured by the leader's monotonic
 * clock and shortened by the assumed clock error. A follower that responded may still elect another
 * leader, but its vote reports how long the old lease may last, and the new leader commits nothing
 * until then.
 *
 * - The lease is computed on demand from the current membership, because the voters of a new
 *   membership might not know about an older lease. Call `leaseValid(nowMs)` at the moment of
 *   serving a read, so that a process pause is detected.
 * - A node that starts assumes that it has just granted a lease of full length, because it may have
 *   forgotten a lease that it granted before (see `formerLeaseMs`). A node honors the leases of
 *   others even if its own are disabled, so leases can be disabled one node at a time.
 * - A leadership transfer ends the lease for the rest of the term, even if it fails. The request to
 *   campaign may still be in flight, and the votes in that campaign report no lease.
 * - A leader that cannot renew its lease steps down.
 */

import type { Core, Leadership } from "./core.ts";
import { quorumValue } from "./quorum.ts";

/** Returns how long a leader may rely on a round, measured by its own clock. */
function leaseSpanMs(core: Core): number {
  return core.options.leaseMs * (1 - core.options.clockErrorRatio);
}

/** Whether this leader currently uses leases. */
function usesLease(core: Core): boolean {
  const leadership = core.leadership;
  return core.options.leaseMs > 0 && leadership !== null && !leadership.leaseReleased &&
    core.log.commit >= leadership.noop;
}

/** Returns the time until which the leader may serve reads locally, or null if it has no lease. */
export function leaseUntilMs(core: Core): number | null {
  if (!usesLease(core)) return null;
  // The current membership is used, because its voters would not know about a lease that an older
  // quorum granted.
  const until = quorumValue(core.membership, core.contactOf) + leaseSpanMs(core);
  return Number.isFinite(until) ? until : null;
}

export function leaseValid(core: Core, nowMs: number): boolean {
  const until = leaseUntilMs(core);
  return until !== null && nowMs < until;
}

/** Returns the time at which the leader must step down unless its lease is renewed. */
export function renewDeadlineMs(core: Core, leadership: Leadership): number {
  if (!usesLease(core)) return Infinity;
  const contact = quorumValue(core.membership, core.graceContactOf);
  return Math.max(contact, leadership.quorumCheckStartMs, leadership.leaseWaitUntilMs) +
    leaseSpanMs(core);
}

/** Records this node's promise to a leader that requested a lease. */
export function grantLease(core: Core, leaseMs: number): void {
  if (leaseMs > 0) {
    core.grantedLeaseUntilMs = Math.max(core.grantedLeaseUntilMs, core.nowMs + leaseMs);
  }
}

/**
 * Returns how long a lease that this node helped to grant may still last. In a leadership transfer
 * this is 0, because the requesting leader released its own lease and had waited for all older
 * ones.
 */
export function remainingLeaseMs(core: Core, transfer: boolean): number {
  return transfer ? 0 : Math.max(0, core.grantedLeaseUntilMs - core.nowMs);
}

/** Converts a voter's remaining lease time to the latest possible expiry on this node's clock. */
export function leaseEndMs(core: Core, remainingMs: number): number {
  return core.nowMs + remainingMs * (1 + core.options.clockErrorRatio);
}

/** Returns the lease duration that this leader asks its followers to honor. */
export function requestedLeaseMs(core: Core, leadership: Leadership): number {
  return leadership.leaseReleased ? 0 : core.options.leaseMs;
}
