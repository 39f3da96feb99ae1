/** This module reads who holds a lock, and waits until that changes. */

import { unlessAborted } from "../../base/async/abort.ts";
import { displayText } from "../../base/encoding/bytes.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { KeyValueStore, KvRequestOptions } from "./kv_types.ts";
import type { LockHolder } from "./lock_types.ts";

/** The parts of a client that its locks use. */
export interface LockAccess {
  readonly kv: KeyValueStore;
  readonly clock: Clock;
  readonly newRequestId: () => string;
  /** It is absent in a simulation, whose runs must not depend on the machine. */
  readonly processLabel?: (() => string) | undefined;
}

/** The delay before a request is sent again after the store's own retries have failed. */
export const LOCK_RETRY_DELAY_MS = 100;
const LONG_POLL_MS = 5_000;

export async function readHolder(
  kv: KeyValueStore,
  key: string,
  options: KvRequestOptions = {},
): Promise<LockHolder | null> {
  const entry = await kv.get(key, options);
  return entry && { value: displayText(entry.value), token: entry.revision };
}

/** The holder of a lock, and a revision after which a watch misses no later change. */
export interface Observation {
  readonly holder: LockHolder | null;
  readonly revision: number;
}

export async function observe(kv: KeyValueStore, key: string): Promise<Observation> {
  // A watch cannot start at the holder's token, because the store may have forgotten that revision.
  const revision = await kv.revision();
  const holder = await readHolder(kv, key);
  return { holder, revision: Math.max(revision, holder?.token ?? 0) };
}

/**
 * Resolves with true when a key may have changed after a revision, and with false at the monotonic
 * time `endMs` or some time after `signal` has aborted.
 */
export async function waitForChange(
  { kv, clock }: LockAccess,
  key: string,
  after: number,
  signal: AbortSignal,
  endMs: number = Infinity,
): Promise<boolean> {
  try {
    while (!signal.aborted && clock.monotonicMs() < endMs) {
      const waitMs = Math.min(LONG_POLL_MS, Math.ceil(endMs - clock.monotonicMs()));
      const { changes, revision } = await kv.changes(key, { after, exact: true, waitMs });
      if (changes.length > 0) return true;
      after = revision;
    }
    return false;
  } catch (thrown) {
    if (toTrilogError(thrown).code === "changes_forgotten") return true;
    throw thrown;
  }
}

/**
 * Yields the current holder, and then each different one. The key is read again after every change,
 * so a slow caller gets the latest holder instead of a backlog of former ones.
 */
export async function* watchHolder(
  access: LockAccess,
  key: string,
  signal: AbortSignal,
): AsyncGenerator<LockHolder | null, void, void> {
  let lastToken: number | null = null;
  while (!signal.aborted) {
    try {
      const observation = await unlessAborted(observe(access.kv, key), signal);
      if (observation === null) return;
      const { holder, revision } = observation;
      const token = holder?.token ?? 0;
      if (token !== lastToken) yield holder;
      lastToken = token;
      await unlessAborted(waitForChange(access, key, revision, signal), signal);
    } catch (thrown) {
      if (!toTrilogError(thrown).retryable) throw thrown;
      await sleep(access.clock, LOCK_RETRY_DELAY_MS);
    }
  }
}
