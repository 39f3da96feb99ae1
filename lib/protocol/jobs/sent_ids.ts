/**
 * MACHINE. A message that a job sends with the option `id` carries a mark, so that the outbox appends
 * it through the partition's table of ids. The id's header alone is only a label, because programs
 * pass the headers of their job on. Servers remove the mark below `SENT_IDS_LEVEL`.
 */

import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import { ID_HEADER } from "./job_ids.ts";
import { SENT_HEADER, type SentMessage } from "./job_messages.ts";

type Headers = SentMessage["headers"];

const MARK_TEXT = "id";
const ID_MARK = { key: SENT_HEADER, value: utf8(MARK_TEXT) };

export function isIdMark({ key, value }: Headers[number]): boolean {
  return key === SENT_HEADER && value?.length === MARK_TEXT.length &&
    displayText(value) === MARK_TEXT;
}

export function withIdMark(headers: Headers): Headers {
  return [...headers, ID_MARK];
}

export function withoutIdMark(headers: Headers): Headers {
  return headers.filter((header) => !isIdMark(header));
}

/** Returns the id by which a message is deduplicated, in UTF-8, or null if it has none. */
export function uniqueIdOf({ headers }: { readonly headers: Headers }): Uint8Array | null {
  return headers.some(isIdMark) && headers.find(({ key }) => key === ID_HEADER)?.value || null;
}
