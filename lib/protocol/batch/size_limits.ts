/**
 * PURE. This module defines the size limits of messages and batches. A batch within the standard
 * limits fits into one log entry. Any other batch is
 * "large", even if it exceeds these limits only when it is decompressed.
 */

import { limits } from "../../base/limits.ts";

export interface SizeLimits {
  readonly valueBytes: number;
  /** The total size of a message's key, value and encoded headers. */
  readonly recordBytes: number;
  readonly batchBytes: number;
}

/** Returns the limits that leave the usual room for a key and headers beside the largest value. */
export function sizeLimitsOf(valueBytes: number): SizeLimits {
  const addedBytes = valueBytes - limits.messageBytes;
  return {
    valueBytes,
    recordBytes: limits.recordBytes + addedBytes,
    batchBytes: limits.batchBytes + addedBytes,
  };
}

export const STANDARD_LIMITS = sizeLimitsOf(limits.messageBytes);
export const LARGEST_LIMITS = sizeLimitsOf(limits.largeMessageBytes);

/** Returns whether a message exceeds the standard limits. */
export function isLargeMessage(value: Uint8Array | null, recordBytes: number): boolean {
  return (value?.length ?? 0) > limits.messageBytes || recordBytes > limits.recordBytes;
}

/** Returns the reason why a message exceeds the limits, or null if it does not. */
export function whyTooLarge(
  valueBytes: number,
  recordBytes: number,
  max: SizeLimits,
): string | null {
  if (valueBytes > max.valueBytes) {
    return `its value has ${valueBytes} bytes, and the limit is ${max.valueBytes}`;
  }
  if (recordBytes <= max.recordBytes) return null;
  return `its key, value and headers have ${recordBytes} bytes together, and the limit is ` +
    `${max.recordBytes}`;
}
