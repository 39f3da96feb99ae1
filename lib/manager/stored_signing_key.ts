/**
 * This module keeps the secret keys of users stable on servers without a token. Such a server takes
 * its secret from the account that runs it, so the secret changes when the data directory moves.
 * Once the cluster has users, the leading manager therefore stores the key from which it derives
 * their secret keys, and every other server stores a copy.
 */

import type { Logger } from "../base/logging/logger.ts";
import { logFailure } from "../base/logging/failure_log.ts";
import type { Clock, Timer } from "../base/time/clock.ts";
import { every } from "../base/async/periodic.ts";
import { clusterKeys, type StoredKey } from "../consensus/net/handshake/keys.ts";

const CHECK_INTERVAL_MS = 500;

export interface SigningKeySource {
  readonly token: string;
  readonly storedSigningKey?: StoredKey | undefined;
}

/** Returns the key from which the secret keys of users are derived. */
export function signingKeyOf({ token, storedSigningKey }: SigningKeySource): Uint8Array {
  return storedSigningKey?.key ?? clusterKeys(token).peer;
}

/** Returns the same key, after storing it if this server has no token. */
export function storeSigningKey(source: SigningKeySource): Uint8Array {
  const key = signingKeyOf(source);
  if (source.storedSigningKey?.key === null) source.storedSigningKey.store(key);
  return key;
}

/** Stores the leading manager's key once the cluster has users. Returns null if none is needed. */
export function copySigningKey(
  { storedSigningKey: stored, clock, logger }: SigningKeySource & {
    readonly clock: Clock;
    readonly logger: Logger;
  },
  users: { readonly required: boolean },
  requestKey: () => Promise<{ readonly key: Uint8Array }>,
): Timer | null {
  if (stored === undefined || stored.key !== null) return null;
  let isRequesting = false;
  const timer: Timer = every(clock, CHECK_INTERVAL_MS, () => {
    if (stored.key !== null) return timer.cancel();
    if (isRequesting || !users.required) return;
    isRequesting = true;
    // After a failure, such as a full disk, the next check retries.
    requestKey().then(({ key }) => stored.store(key)).catch(
      logFailure(logger, "cannot store the cluster's signing key yet"),
    )
      .finally(() => isRequesting = false);
  });
  return timer;
}
