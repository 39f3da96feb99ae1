/** The messages with a key: a part of the log for each request, so that the page shows how far it is. */

import { equalBytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { TurnBudget } from "../../base/turn_budget.ts";
import { endOffsetOf, mostRecordBytes, recordsOf } from "../../queue/batch/batch_reader.ts";
import { partitionOfKey } from "../../queue/batch/murmur2.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import type { Queue, Route } from "../../queue/http/exchange.ts";
import type { Json } from "../../queue/http/message.ts";
import { shownRecord } from "./messages.ts";
import { viewRoute } from "./route.ts";

const MOST_FOUND = 100;
const FETCH_BYTES = 1024 * 1024;
/** The page has news at least this often. */
const PART_MS = 700;
/** Bytes that are unpacked in one turn of the event loop. */
const TURN_BYTES = 8 * 1024 * 1024;

/**
 * `partition`: by default the one that producers send the key to. `from`: where to go on; by default
 * the first message. The answer's `next` is where the search got to.
 */
export function searchRoute(queue: Queue): Route {
  const budget = new TurnBudget(queue.clock, TURN_BYTES);
  return viewRoute("search", async ({ parameters, leftMs, signal }) => {
    const topic = parameters.text("topic");
    const key = new TextEncoder().encode(parameters.text("key"));
    const { length } = (await queue.topic(topic)).partitions;
    const partition = parameters.optionalWhole("partition") ?? partitionOfKey(key, length);
    const bounds = () => ({ deadlineMs: leftMs(), signal });
    const search = new Search(
      new PartitionReads(queue, { topic, partition }, bounds),
      key,
      budget,
    );
    await search.run(parameters.optionalWhole("from") ?? 0, queue.clock);
    const { start, end, next, messages } = search;
    return { partition, start, end, next, messages };
  });
}

/** The search of one request. */
class Search {
  start = 0;
  end = Infinity;
  next = 0;
  readonly messages: Json[] = [];

  constructor(
    private readonly reads: PartitionReads,
    private readonly key: Uint8Array,
    private readonly budget: TurnBudget,
  ) {}

  async run(from: number, clock: Clock): Promise<void> {
    const endMs = clock.monotonicMs() + PART_MS;
    const hasTime = () => clock.monotonicMs() < endMs && this.messages.length < MOST_FOUND;
    this.start = await this.reads.offset("earliest");
    this.next = Math.max(this.start, from);
    do {
      const answer = await this.reads.fetch(this.next, FETCH_BYTES);
      this.end = answer.endOffset;
      if (answer.batches.length === 0) this.next = this.end;
      for (const batch of answer.batches) {
        await this.look(batch);
        if (!hasTime()) break;
      }
    } while (this.next < this.end && hasTime());
  }

  private async look(batch: Uint8Array): Promise<void> {
    // Some hundred bytes may unpack to a mebibyte.
    if (this.budget.isSpent) await this.budget.room();
    this.budget.take(mostRecordBytes(batch));
    for (const record of recordsOf(batch)) {
      const hasKey = record.key !== null && equalBytes(record.key, this.key);
      if (hasKey && record.offset >= this.next) this.messages.push(shownRecord(record));
    }
    this.next = endOffsetOf(batch);
  }
}
