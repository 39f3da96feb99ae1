/**
 * This module creates receipts and checks them against a cluster. A *receipt* is one line of JSON
 * that records an acknowledged message. It holds a digest instead of the key and value, to keep the
 * file small.
 */

import { createHash } from "node:crypto";
import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { parseJson } from "../../base/encoding/json.ts";
import type { OutgoingMessage } from "../../client/producer/outgoing.ts";
import type { Delivered } from "../../client/producer/producer_options.ts";
import type { Topics } from "./topics.ts";

type KeyOrValue = OutgoingMessage["value"];

/**
 * The length to which a digest is truncated. It is long enough to rule out accidental collisions.
 */
const DIGEST_BYTES = 16;
/**
 * The maximum number of lost or changed messages that the result of a check (a `Verdict`) lists
 * individually.
 */
const MAX_LISTED = 10;

function digestOf(...parts: readonly (KeyOrValue | undefined)[]): string {
  const hash = createHash("sha256");
  for (const part of parts) {
    const bytes = typeof part === "string" ? utf8(part) : part ?? null;
    // The length prefix keeps the boundary between the key and the value unambiguous.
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

/** The receipts of one partition, as digests by offset. */
interface PartitionReceipts {
  readonly topic: string;
  readonly partition: number;
  readonly digests: Map<number, string>;
  /**
   * Additional digests for an offset. An offset can be reused after an older backup is restored.
   */
  readonly additionalDigests: Map<number, Set<string>>;
}

export interface Verdict {
  /** The number of messages that have a receipt. */
  readonly acknowledged: number;
  readonly lost: number;
  readonly changed: number;
  /** The number of messages that retention or compaction has deleted. */
  readonly dropped: number;
  /** The number of receipts that were only partly written. */
  readonly unfinished: number;
  /** The first few lost or changed messages, in the form `lost TOPIC/PARTITION@OFFSET`. */
  readonly named: readonly string[];
}

const RECEIPT_PREFIX = '{"topic":"';

export class Receipts {
  private readonly partitions = new Map<string, PartitionReceipts>();
  private lines = 0;
  private unfinished = 0;

  get isEmpty(): boolean {
    return this.partitions.size === 0;
  }

  /** Adds a line. Throws `invalid_argument` if it is neither a receipt nor the beginning of one. */
  add(rawLine: string): void {
    this.lines += 1;
    const line = rawLine.trim();
    if (line === "") return;
    // A killed producer may leave a partial line, to which the next producer appends. So only the
    // text from the last `RECEIPT_PREFIX` onwards can be a whole receipt.
    const at = Math.max(0, line.lastIndexOf(RECEIPT_PREFIX));
    const receipt = parseReceipt(line.slice(at));
    if (receipt === null) return this.addPartial(line);
    if (at > 0) this.addPartial(line.slice(0, at));
    this.addReceipt(receipt);
  }

  private addPartial(text: string): void {
    const receipt = parseReceipt(text);
    if (receipt !== null) return this.addReceipt(receipt);
    const isPartial = RECEIPT_PREFIX.startsWith(text.slice(0, RECEIPT_PREFIX.length)) &&
      !text.endsWith("}");
    if (isPartial) return void (this.unfinished += 1);
    const reason = `line ${this.lines} was not written by trilog produce --receipts`;
    throw new TrilogError("invalid_argument", `Cannot read receipts: ${reason}`);
  }

  private addReceipt({ topic, partition, offset, digest }: Receipt): void {
    const name = `${topic}/${partition}`;
    const partitionReceipts = this.partitions.get(name) ??
      { topic, partition, digests: new Map(), additionalDigests: new Map() };
    this.partitions.set(name, partitionReceipts);
    const existing = partitionReceipts.digests.get(offset);
    if (existing === undefined) partitionReceipts.digests.set(offset, digest);
    else if (existing !== digest) {
      partitionReceipts.additionalDigests.set(
        offset,
        new Set<string>(partitionReceipts.additionalDigests.get(offset)).add(digest),
      );
    }
  }

  /** Reads the topics and compares them with the receipts. */
  async check(topics: Topics): Promise<Verdict> {
    const count = { acknowledged: 0, lost: 0, changed: 0, dropped: 0 };
    const named: string[] = [];
    for (const partitionReceipts of this.partitions.values()) {
      count.acknowledged += partitionReceipts.digests.size;
      for (const { size } of partitionReceipts.additionalDigests.values()) {
        count.acknowledged += size;
      }
      for await (const [kind, offset] of differences(topics, partitionReceipts)) {
        count[kind] += 1;
        const isListed = kind !== "dropped" && named.length < MAX_LISTED;
        if (isListed) {
          named.push(`${kind} ${partitionReceipts.topic}/${partitionReceipts.partition}@${offset}`);
        }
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

function parseReceipt(text: string): Receipt | null {
  try {
    const { topic, partition, offset, digest } = Object(parseJson(text));
    const areWholeNumbers = [partition, offset].every((number) =>
      Number.isSafeInteger(number) && number >= 0
    );
    const isReceipt = areWholeNumbers && typeof topic === "string" && /^[0-9a-f]{32}$/.test(digest);
    return isReceipt ? { topic, partition, offset, digest: `${digest}` } : null;
  } catch {
    return null;
  }
}

type Difference = readonly ["lost" | "changed" | "dropped", number];

async function* differences(
  topics: Topics,
  { topic, partition, digests, additionalDigests }: PartitionReceipts,
): AsyncGenerator<Difference, void, void> {
  const missing = new Set(digests.keys());
  const digestsAt = (
    offset: number,
  ) => [digests.get(offset), ...additionalDigests.get(offset) ?? []];
  let [from, last] = [Infinity, 0];
  for (const offset of missing) [from, last] = [Math.min(from, offset), Math.max(last, offset)];
  for await (const records of topics.read(topic, partition, from, last)) {
    for (const { offset, key, value } of records) {
      if (!missing.delete(offset)) continue;
      const storedDigest = digestOf(key, value);
      for (const digest of digestsAt(offset)) {
        if (digest !== storedDigest) yield ["changed", offset];
      }
    }
  }
  if (missing.size === 0) return;
  // The deleted ranges are queried last, so that they include messages that were deleted during the
  // read.
  const isDropped = await topics.dropped(topic, partition);
  for (const offset of missing) {
    for (const _ of digestsAt(offset)) yield [isDropped(offset) ? "dropped" : "lost", offset];
  }
}
