/** PURE. This module converts between the items of a user's snapshot and frames of JSON arrays. */

import type { Packable } from "../../base/encoding/msgpack.ts";
import type { Machine } from "./machine.ts";
import { callUser, machineError } from "./user_machine.ts";
import { toText } from "./values.ts";

const FRAME_LENGTH = 64 * 1024;
/** A frame of 64 MiB could not be read again. */
const MAX_ITEM_BYTES = 32 * 1024 * 1024;

/** Calls `itemsOf`, which is the machine's method `name`, and converts the items lazily. */
export function itemFrames(name: string, itemsOf: () => Iterable<unknown>): Iterable<string> {
  const items = callUser(name, itemsOf);
  if (typeof items !== "object" || typeof items?.[Symbol.iterator] !== "function") {
    throw machineError(`${name} must return an array, a Map or another iterable of items`);
  }
  // Unlike some cursors of databases, a generator may be asked again after its end.
  const iterator = (function* () {
    yield* items;
  })();
  // A generator runs none of its code before the first item is read, and so has frozen nothing yet.
  const first = callUser(name, () => nextFrame(iterator));
  return (function* () {
    try {
      for (let frame = first; frame !== null; frame = callUser(name, () => nextFrame(iterator))) {
        yield frame;
      }
    } finally {
      callUser(name, () => iterator.return());
    }
  })();
}

function nextFrame(items: Iterator<unknown>): string | null {
  const texts: string[] = [];
  for (let length = 0; length < FRAME_LENGTH;) {
    const { done, value } = items.next();
    if (done) break;
    if (value === undefined) throw new TypeError("an item is undefined. Use null");
    const text = toText(value, "an item", MAX_ITEM_BYTES);
    texts.push(text);
    length += text.length;
  }
  return texts.length === 0 ? null : `[${texts.join()}]`;
}

export function restoreItems(machine: Machine, frames: Iterator<Packable>, version: number): void {
  // A damaged file must be reported as such, whatever the machine makes of the missing items.
  const readErrors: unknown[] = [];
  function* items(): Generator<never, void, void> {
    try {
      for (let frame = frames.next(); !frame.done; frame = frames.next()) {
        yield* JSON.parse(frame.value as string) as never[];
      }
    } catch (thrown) {
      readErrors.push(thrown);
    }
  }
  let isRead = false;
  const once = {
    [Symbol.iterator]() {
      if (isRead) throw new Error("the items can be read only once. Copy them with [...items]");
      isRead = true;
      return items();
    },
  };
  try {
    callUser("restore", () => machine.restore(once, { version }));
  } catch (thrown) {
    throw readErrors[0] ?? thrown;
  }
  if (readErrors.length > 0) throw readErrors[0];
  while (!frames.next().done) {
    if (!isRead) {
      throw machineError("restore has not read its items. They are an iterable, not an array");
    }
  }
}
