/** This module provides the system's randomness, for identities and for timer jitter. */

import type { Random } from "./prng.ts";
import { hexOf } from "./encoding/bytes.ts";

export const systemRandom: Random = {
  next: () => Math.random(),
  below: (bound) => Math.floor(Math.random() * bound),
};

export function randomBytes(count: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(count));
}

/** Returns a new identity of 16 hexadecimal digits (64 random bits). */
export function randomIdentity(): string {
  return hexOf(randomBytes(8));
}
