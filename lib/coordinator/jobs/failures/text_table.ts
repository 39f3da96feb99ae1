/** PURE. This module numbers texts, so that an entry or a snapshot contains each of them once. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";

export class TextTable {
  /** The texts, in the order of their first use. */
  readonly texts: string[] = [];
  /** The size of all texts in UTF-8. */
  bytes = 0;
  private readonly indexes = new Map<string, number>();

  /** Returns the index of a text, and adds the text if it is new. */
  indexOf(text: string): number {
    if (!this.indexes.has(text)) {
      this.indexes.set(text, this.texts.push(text) - 1);
      this.bytes += utf8(text).length;
    }
    return this.indexes.get(text)!;
  }
}

/** Returns the text with an index. Throws `malformed` if there is none. */
export function textAt(texts: readonly string[], index: number): string {
  if (index < texts.length) return texts[index];
  throw new TrilogError("malformed", "Cannot decode failed attempts: a text is missing");
}
