/**
 * PURE. This module derives values from the id of a request. The same id yields the same values on
 * every manager.
 */

import { createHash } from "node:crypto";
import { viewOf } from "../../base/encoding/bytes.ts";

/** A SHA-256 hash of a list of values. Different lists give different hashes. */
export class RequestHash {
  private readonly bytes: Uint8Array;

  constructor(...values: readonly (string | number | null)[]) {
    this.bytes = createHash("sha256").update(JSON.stringify(values)).digest();
  }

  /** The hash as 32 hexadecimal digits. */
  get id(): string {
    return this.bytes.subarray(0, 16).toHex();
  }

  /** The hash as an integer below 2^52. */
  get number52(): number {
    const view = viewOf(this.bytes);
    return (view.getUint32(16) % 2 ** 20) * 2 ** 32 + view.getUint32(20);
  }

  /** Returns the hash as an integer below `bound`, which must be at most 2^32. */
  below(bound: number): number {
    return viewOf(this.bytes).getUint32(24) % bound;
  }
}
