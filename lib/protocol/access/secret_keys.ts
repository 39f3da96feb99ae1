/**
 * This module derives the secret keys with which users sign SQS requests. A signature needs a
 * secret that both the client and the server know. The user's password cannot be that secret,
 * because servers store only its SCRAM verifiers.
 */

import { createHmac } from "node:crypto";
import type { UserVerifiers } from "../../consensus/net/handshake/credentials.ts";

/**
 * The access key whose secret key is the client token. No user can have this name, and it needs no
 * escaping in a URL.
 */
export const TOKEN_ACCESS_KEY = "trilog~client";

/**
 * Returns a user's secret key. `peerKey` is known only to servers, so neither a backup nor the
 * client token reveals the result. The secret key changes when the user's password or the cluster
 * token changes.
 */
export function secretKeyOf(peerKey: Uint8Array, user: string, verifiers: UserVerifiers): string {
  return createHmac("sha256", peerKey).update(`trilog sqs key\n${user}\n`)
    .update(verifiers["sha-256"].storedKey).update(verifiers["sha-512"].storedKey)
    .digest("hex").slice(0, 40);
}
