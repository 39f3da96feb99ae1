/**
 * Receipts: what a producer was told is stored, a line of JSON for each message, and whether the topics
 * still hold it. A digest stands for key and value, so that the file is smaller than the messages.
 */

import { createHash } from "node:crypto";
import { utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { parseJson } from "../../base/json.ts";
import type { OutgoingMessage } from "../../queue/client/outgoing.ts";
import type { Delivered } from "../../queue/client/producer_options.ts";
import type { Topics } from "./topics.ts";

type Part = OutgoingMessage["value"];

/** Bytes of a digest that are kept: enough for more messages than there will ever be. */
const DIGEST_BYTES = 16;
/** Messages that a verdict names. */
const MOST_NAMED = 10;

function digestOf(...parts: readonly (Part | undefined)[]): string {
  const hash = createHash("sha256");
  for (const part of parts) {
    const bytes = typeof part === "string" ? utf8(part) : part ?? null;
    // No part passes for the end or the beginning of another.
    hash.update(`${bytes?.length ?? "none"} `);
    if (bytes !== null) hash.update(bytes);
  }
  return hash.digest("hex").slice(0, 2 * DIGEST_BYTES);
}

export function receiptLine(
  topic: string,
  { key, value }: OutgoingMessage,
  { partition, offset }: Delivered,
): string {
  return `${JSON.stringify({ topic, partition, offset, digest: digestOf(key, value) })}\n`;
}

/** Receipts of one partition: digests by offset. */
interface Kept {
  readonly topic: string;
  readonly partition: number;
  readonly digests: Map<number, string>;
  /** Further digests of an offset: after a restore of an older backup it is given out again. */
  readonly others: Map<number, Set<string>>;
}

export interface Verdict {
  /** Messages with a receipt. */
  readonly acknowledged: number;
  readonly lost: number;
  readonly changed: number;
  /** Removed by the topic's own rules: retention, or a compaction. */
  readonly dropped: number;
  /** Receipts that their producer did not write to the end. */
  readonly unfinished: number;
  /** The first of those that are lost or changed, as `lost TOPIC/PARTITION@OFFSET`. */
  readonly named: readonly string[];
}

const BEGINNING = '{"topic":"';

export class Receipts {
  private readonly partitions = new Map<string, Kept>();
  private lines = 0;
  private unfinished = 0;

  /** Throws `invalid_argument` for a line that is no receipt, and no beginning of one. */
  add(given: string): void {
    this.lines += 1;
    const line = given.trim();
    if (line === "") return;
    // The next producer appends to what one that was killed has left.
    const at = Math.max(0, line.lastIndexOf(BEGINNING));
    const receipt = receiptIn(line.slice(at));
    if (receipt === null) return this.takeUnfinished(line);
    if (at > 0) this.takeUnfinished(line.slice(0, at));
    this.keep(receipt);
  }

  private takeUnfinished(text: string): void {
    const whole = receiptIn(text);
    if (whole !== null) return this.keep(whole);
    const isBegun = BEGINNING.startsWith(text.slice(0, BEGINNING.length)) && !text.endsWith("}");
    if (isBegun) return void (this.unfinished += 1);
    const state = `line ${this.lines} is none that trilog produce --receipts has written`;
    throw new TrilogError("invalid_argument", `Cannot read receipts: ${state}`);
  }

  private keep({ topic, partition, offset, digest }: Receipt): void {
    const name = `${topic}/${partition}`;
    const kept = this.partitions.get(name) ??
      { topic, partition, digests: new Map(), others: new Map() };
    this.partitions.set(name, kept);
    const known = kept.digests.get(offset);
    if (known === undefined) kept.digests.set(offset, digest);
    else if (known !== digest) {
      kept.others.set(offset, new Set<string>(kept.others.get(offset)).add(digest));
    }
  }

  /** Reads what the topics have now. */
  async check(topics: Topics): Promise<Verdict> {
    const count = { acknowledged: 0, lost: 0, changed: 0, dropped: 0 };
    const named: string[] = [];
    for (const kept of this.partitions.values()) {
      count.acknowledged += kept.digests.size;
      for (const { size } of kept.others.values()) count.acknowledged += size;
      for await (const [what, offset] of differences(topics, kept)) {
        count[what] += 1;
        const isNamed = what !== "dropped" && named.length < MOST_NAMED;
        if (isNamed) named.push(`${what} ${kept.topic}/${kept.partition}@${offset}`);
      }
    }
    return { ...count, unfinished: this.unfinished, named };
  }
}

interface Receipt {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly digest: string;
}

function receiptIn(text: string): Receipt | null {
  try {
    const { topic, partition, offset, digest } = Object(parseJson(text));
    const isWhole = [partition, offset].every((one) => Number.isSafeInteger(one) && one >= 0);
    const isReceipt = isWhole && typeof topic === "string" && /^[0-9a-f]{32}$/.test(digest);
    return isReceipt ? { topic, partition, offset, digest: `${digest}` } : null;
  } catch {
    return null;
  }
}

type Difference = readonly ["lost" | "changed" | "dropped", number];

async function* differences(
  topics: Topics,
  { topic, partition, digests, others }: Kept,
): AsyncGenerator<Difference, void, void> {
  const missing = new Set(digests.keys());
  const all = (offset: number) => [digests.get(offset), ...others.get(offset) ?? []];
  let [from, last] = [Infinity, 0];
  for (const offset of missing) [from, last] = [Math.min(from, offset), Math.max(last, offset)];
  for await (const records of topics.read(topic, partition, from, last)) {
    for (const { offset, key, value } of records) {
      if (!missing.delete(offset)) continue;
      const found = digestOf(key, value);
      for (const digest of all(offset)) if (digest !== found) yield ["changed", offset];
    }
  }
  if (missing.size === 0) return;
  // Asked last: what was removed during the reading is explained, too.
  const isDropped = await topics.dropped(topic, partition);
  for (const offset of missing) {
    for (const _ of all(offset)) yield [isDropped(offset) ? "dropped" : "lost", offset];
  }
}
