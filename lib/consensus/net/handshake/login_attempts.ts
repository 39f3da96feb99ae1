/**
 * This module limits the rate at which passwords can be guessed. After several wrong passwords for
 * a user, an address gets only an occasional further attempt for that user, across all protocols.
 * Other addresses, and other users at the same address, are not affected.
 */

import { type Clock, sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";

/** The maximum number of tracked pairs of address and user. */
const MAX_TRACKED = 16_384;
/** The number of pairs that are evicted at once, because selecting them takes milliseconds. */
const EVICTION_BATCH = 2_048;
const { loginAttempts, loginAttemptMs, loginRefusalMs } = limits;

/**
 * Checks one login. `isCorrect` compares the client's credential with the user's. Throws
 * `too_many_attempts` without calling it if the limit is reached.
 */
export type LoginChecker = (user: string, isCorrect: () => boolean) => boolean;

export class LoginAttempts {
  /**
   * For each pair of address and user, the monotonic time at which its full allowance of attempts
   * is restored.
   */
  private readonly restoredAt = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Returns the login checker for a client at `address` (`host:port`). */
  checkerFor(address: string): LoginChecker {
    const network = networkAt(address);
    return (user, isCorrect) => {
      // No user has such a long name, and storing it could take as much memory as a whole request.
      if (user.length > limits.nameCharacters) return false;
      const key = `${network} ${user}`;
      const nowMs = this.clock.monotonicMs();
      const restoredAt = Math.max(nowMs, this.restoredAt.get(key) ?? 0);
      if (restoredAt - nowMs > (loginAttempts - 1) * loginAttemptMs) throw tooManyAttemptsError();
      const isValid = isCorrect();
      if (!isValid) this.recordFailure(key, restoredAt + loginAttemptMs);
      return isValid;
    };
  }

  /**
   * Records a failed attempt. Eviction removes the pairs with the shortest wait, so that logins
   * under made-up names cannot push out the user who is being attacked.
   */
  private recordFailure(key: string, restoredAt: number): void {
    this.restoredAt.set(key, restoredAt);
    if (this.restoredAt.size <= MAX_TRACKED) return;
    const soonest = [...this.restoredAt].sort(([, left], [, right]) => left - right);
    for (const [key] of soonest.slice(0, EVICTION_BATCH)) this.restoredAt.delete(key);
  }
}

/**
 * Runs a login, and delays any refusal until `loginRefusalMs` has passed. Checking a password takes
 * milliseconds and is skipped for an unknown user, so the response time would otherwise reveal
 * which users exist.
 */
export async function withDelayedRefusal<T>(clock: Clock, logIn: () => T): Promise<T> {
  const endMs = clock.monotonicMs() + loginRefusalMs;
  try {
    return logIn();
  } catch (thrown) {
    await sleep(clock, Math.max(0, endMs - clock.monotonicMs()));
    throw thrown;
  }
}

function tooManyAttemptsError(): TrilogError {
  const reason = `too many wrong passwords came from this address; wait ${
    loginAttemptMs / 1_000
  } s`;
  return new TrilogError("too_many_attempts", `Cannot log in: ${reason}`);
}

/** Returns {@link networkOf} for an address that includes a port. */
export function networkAt(address: string): string {
  return networkOf(address.replace(/:\d*$/, ""));
}

/**
 * Returns the address range that counts as one client: a single IPv4 address, an IPv6 /64 prefix,
 * or all loopback addresses.
 */
export function networkOf(host: string): string {
  const hostname = host.replace(/^\[(.*)\]$/, "$1");
  const [ipv4, first] = /(\d+)\.\d+\.\d+\.\d+$/.exec(hostname) ?? [];
  if (ipv4 !== undefined) return first === "127" ? "loopback" : ipv4;
  if (hostname === "::1") return "loopback";
  const [head, tail] = hostname.split("::").map((half) => half === "" ? [] : half.split(":"));
  const zeros = tail === undefined ? [] : Array(8 - head.length - tail.length).fill("0");
  return [...head, ...zeros, ...tail ?? []].slice(0, 4).join(":");
}
