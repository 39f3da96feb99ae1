/**
 * Receipts: what a producer was told is stored, a line of JSON for each message, and whether the topics
 * still hold it. A digest stands for key and value, so that the file is smaller than the messages.
 */

import { createHash } from "node:crypto";
import { utf8 } from "../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { parseJson } from "../../base/json.ts";
import type { Client } from "../../queue/client/client.ts";
import type { OutgoingMessage } from "../../queue/client/outgoing.ts";
import type { Delivered } from "../../queue/client/producer_options.ts";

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
}

export interface Verdict {
  /** Messages with a receipt. */
  readonly acknowledged: number;
  readonly lost: number;
  readonly changed: number;
  /** Below the first message that retention has kept. */
  readonly dropped: number;
  /** The first of those that are lost or changed, as `lost TOPIC/PARTITION@OFFSET`. */
  readonly named: readonly string[];
}

export class Receipts {
  private readonly partitions = new Map<string, Kept>();
  private lines = 0;

  /** Throws `invalid_argument` for a line that is no receipt. */
  add(line: string): void {
    this.lines += 1;
    if (line.trim() === "") return;
    const { topic, partition, offset, digest } = this.fieldsOf(line);
    const name = `${topic}/${partition}`;
    const kept = this.partitions.get(name) ?? { topic, partition, digests: new Map() };
    this.partitions.set(name, kept);
    kept.digests.set(offset, digest);
  }

  private fieldsOf(line: string) {
    try {
      const { topic, partition, offset, digest } = Object(parseJson(line));
      const isWhole = [partition, offset].every((number) => Number.isSafeInteger(number));
      if (isWhole && typeof topic === "string" && /^[0-9a-f]{32}$/.test(digest)) {
        return { topic, partition: Number(partition), offset: Number(offset), digest: `${digest}` };
      }
    } catch {
      // Not JSON: refused like every other line that is no receipt.
    }
    const state = `line ${this.lines} is none that trilog produce --receipts has written`;
    throw new TrilogError("invalid_argument", `Cannot read receipts: ${state}`);
  }

  /** Reads what the topics have now. */
  async check(client: Pick<Client, "offset" | "reader">): Promise<Verdict> {
    const count = { acknowledged: 0, lost: 0, changed: 0, dropped: 0 };
    const named: string[] = [];
    for (const kept of this.partitions.values()) {
      count.acknowledged += kept.digests.size;
      for await (const [what, offset] of differences(client, kept)) {
        count[what] += 1;
        const isNamed = what !== "dropped" && named.length < MOST_NAMED;
        if (isNamed) named.push(`${what} ${kept.topic}/${kept.partition}@${offset}`);
      }
    }
    return { ...count, named };
  }
}

type Difference = readonly ["lost" | "changed" | "dropped", number];

async function* differences(
  client: Pick<Client, "offset" | "reader">,
  { topic, partition, digests }: Kept,
): AsyncGenerator<Difference, void, void> {
  const [start, end] = await boundsOf(client, topic, partition);
  const missing = new Set<number>();
  for (const offset of digests.keys()) {
    if (offset < start) yield ["dropped", offset];
    else missing.add(offset);
  }
  const wanted = [...missing].filter((offset) => offset < end);
  const last = wanted.reduce((most, offset) => Math.max(most, offset), -1);
  const from = wanted.reduce((least, offset) => Math.min(least, offset), end);
  const reader = client.reader(topic, partition, { from });
  while (reader.offset <= last) {
    for (const { offset, key, value } of (await reader.next()).records) {
      if (!missing.delete(offset)) continue;
      if (digestOf(key, value) !== digests.get(offset)) yield ["changed", offset];
    }
  }
  for (const offset of missing) yield ["lost", offset];
}

/** First offset and end; a topic that is gone has nothing. */
async function boundsOf(client: Pick<Client, "offset">, topic: string, partition: number) {
  try {
    return await Promise.all(
      (["earliest", "latest"] as const).map((at) => client.offset(topic, partition, at)),
    );
  } catch (thrown) {
    const { code } = toTrilogError(thrown);
    if (code !== "no_such_topic" && code !== "no_such_partition") throw thrown;
    return [0, 0];
  }
}
