/**
 * PURE. This module derives values from the id of a request. The same id yields the same values on
 * every manager.
 */

import { int32At, pooledUtf8 } from "../../../base/encoding/bytes.ts";
import { sha256 } from "../../../base/encoding/sha256.ts";

/** A SHA-256 hash of a list of values. Different lists give different hashes. */
export class RequestHash {
  private readonly bytes: Uint8Array;

  constructor(...values: readonly (string | number | null)[]) {
    this.bytes = sha256(pooledUtf8(JSON.stringify(values)));
  }

  /** The hash as 32 hexadecimal digits. */
  get id(): string {
    return this.bytes.slice(0, 16).toHex();
  }

  /** The hash as an integer below 2^52. */
  get number52(): number {
    return (this.wordAt(16) % 2 ** 20) * 2 ** 32 + this.wordAt(20);
  }

  /** Returns the hash as an integer below `bound`, which must be at most 2^32. */
  below(bound: number): number {
    return this.wordAt(24) % bound;
  }

  private wordAt(at: number): number {
    return int32At(this.bytes, at) >>> 0;
  }
}
