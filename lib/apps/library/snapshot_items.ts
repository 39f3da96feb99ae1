/** The items of a user's snapshot are stored in frames, each of which holds a JSON array. */

import type { Packable } from "../../base/encoding/msgpack.ts";
import { HIGHEST_LEVEL } from "../../base/levels.ts";
import { SNAPSHOT_VALUES_LEVEL } from "../../base/stored_levels.ts";
import type { Machine } from "./machine.ts";
import { applyPatches, type EncodedItem, encodeItem } from "./snapshot_values.ts";
import { callUser, machineError } from "./user_machine.ts";
import { toText } from "./values.ts";

/** The format whose items are plain JSON. */
export const JSON_FORMAT = 2;
/** The format that also keeps the values that JSON would change. */
export const VALUES_FORMAT = 3;

const FRAME_LENGTH = 64 * 1024;
/** A frame of 64 MiB could not be read again. */
const MAX_ITEM_BYTES = 32 * 1024 * 1024;

/** Only {@link VALUES_FORMAT} has frames with patches. */
export type ItemFrame = string | readonly [items: string, patches: string];

export function formatAt(level: number = HIGHEST_LEVEL): number {
  return level >= SNAPSHOT_VALUES_LEVEL ? VALUES_FORMAT : JSON_FORMAT;
}

/** Converts the items of one snapshot lazily. Its frames can be read once. */
export class ItemFrames implements Iterable<ItemFrame> {
  private readonly items: Generator<unknown, void, void>;
  private readonly first: ItemFrame | null;
  private isClosed = false;

  /** Calls `itemsOf`, which is the machine's method `name`. */
  constructor(
    private readonly name: string,
    itemsOf: () => Iterable<unknown>,
    private readonly format: number = formatAt(),
  ) {
    const items = callUser(name, itemsOf);
    if (typeof items !== "object" || typeof items?.[Symbol.iterator] !== "function") {
      throw machineError(`${name} must return an array, a Map or another iterable of items`);
    }
    // Unlike some cursors of databases, a generator may be asked again after its end.
    this.items = (function* () {
      yield* items;
    })();
    // A generator runs none of its code before the first item is read, and so has frozen nothing yet.
    this.first = this.nextFrame();
  }

  *[Symbol.iterator](): Generator<ItemFrame, void, void> {
    try {
      for (let frame = this.first; frame !== null; frame = this.nextFrame()) yield frame;
    } finally {
      this.close();
    }
  }

  /** Ends the machine's iterator, so that it releases its view even if no frame was read. */
  close(): void {
    this.isClosed = true;
    callUser(this.name, () => this.items.return());
  }

  private nextFrame(): ItemFrame | null {
    // The snapshot would otherwise seem complete without its remaining items.
    if (this.isClosed) throw machineError(`the items of ${this.name} have been released`);
    try {
      return callUser(this.name, () => readFrame(this.items, this.format));
    } catch (thrown) {
      this.close();
      throw thrown;
    }
  }
}

function readFrame(items: Iterator<unknown>, format: number): ItemFrame | null {
  const texts: string[] = [];
  const allPatches: string[] = [];
  for (let length = 0; length < FRAME_LENGTH;) {
    const { done, value } = items.next();
    if (done) break;
    const { text, patches } = format === JSON_FORMAT
      ? encodeJsonItem(value)
      : encodeItem(value, texts.length, MAX_ITEM_BYTES);
    texts.push(text);
    if (patches !== "") allPatches.push(patches);
    length += text.length + patches.length;
  }
  if (texts.length === 0) return null;
  const text = `[${texts.join()}]`;
  return allPatches.length === 0 ? text : [text, `[${allPatches.join()}]`];
}

function encodeJsonItem(item: unknown): EncodedItem {
  if (item === undefined) throw new TypeError("an item is undefined. Use null");
  return { text: toText(item, "an item", MAX_ITEM_BYTES), patches: "" };
}

export function itemsIn(frame: ItemFrame): unknown[] {
  if (typeof frame === "string") return JSON.parse(frame);
  const items = JSON.parse(frame[0]);
  applyPatches(items, frame[1]);
  return items;
}

export function restoreItems(machine: Machine, frames: Iterator<Packable>, version: number): void {
  // A damaged file must be reported as such, whatever the machine makes of the missing items.
  const readErrors: unknown[] = [];
  function* items(): Generator<never, void, void> {
    try {
      for (let frame = frames.next(); !frame.done; frame = frames.next()) {
        yield* itemsIn(frame.value as ItemFrame) as never[];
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
