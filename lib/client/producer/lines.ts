/**
 * This module supports sending lines of text as messages, so that the input can be reproduced
 * exactly.
 */

import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";

/** The header that marks the last line of an input that did not end with a newline. */
export const OPEN_LINE: RecordHeader = { key: "trilog.open-line", value: null };

/** Returns whether the message's line had no trailing newline. */
export function isOpenLine(headers: readonly RecordHeader[]): boolean {
  return headers.length > 0 && headers.some(({ key }) => key === OPEN_LINE.key);
}

/** Returns the sender's headers, without the {@link OPEN_LINE} marker. */
export function userHeaders(headers: readonly RecordHeader[]): readonly RecordHeader[] {
  return isOpenLine(headers) ? headers.filter(({ key }) => key !== OPEN_LINE.key) : headers;
}
