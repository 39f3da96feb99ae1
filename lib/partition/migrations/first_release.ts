/**
 * This module selects the deduplication tables with which a partition replays log entries of the
 * first release. That release detected duplicates by other rules. Its entries must be applied by
 * those rules, because otherwise messages would get different offsets after an upgrade.
 */

import { RecencyMap } from "../../base/collections/lru.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { encodeTable, type Producer, ProducerTable, storedProducers } from "../producers.ts";
import { RequestTable } from "../requests.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";

/**
 * The snapshot version of the first release. Such a snapshot has one list of producers, and stores
 * each single-batch request of the HTTP API as a producer.
 */
export const FIRST_VERSION = 1;

/** The maximum number of producers that the first release remembered. */
const MAX_PRODUCERS = 4_096;

/**
 * A producer table with the rules of the first release. That release evicted producers only by
 * count, in the order of their last batches, and did not support Kafka clients. It kept all
 * producers in one map, so this class uses `single` for all of them, however many batches they have
 * sent.
 */
class FirstReleaseProducers extends ProducerTable {
  /** Decodes the table from a snapshot of version 1, which has a single list of producers. */
  static override restore(packed: Packable): FirstReleaseProducers {
    const table = new FirstReleaseProducers();
    for (const { id, ...producer } of storedProducers.decode(packed, "producers")) {
      table.single.set(id, producer);
    }
    return table;
  }

  override store(): Packable {
    return encodeTable(this.single);
  }

  /** Does nothing, because the first release never refused a producer. */
  override requireCapacity(): void {}

  protected override mayStartAtAnySequence(): boolean {
    return false;
  }

  protected override tableFor(): RecencyMap<number, Producer> {
    return this.single;
  }

  protected override removeExpired(timeMs: number): void {
    this.evict(this.single, () => this.size > MAX_PRODUCERS, timeMs);
  }

  /** Converts this table into a producer table that follows the current rules. */
  toProducerTable(): ProducerTable {
    const withOneBatch = new RecencyMap<number, Producer>();
    const withSeveralBatches = new RecencyMap<number, Producer>();
    for (const [id, producer] of this.single) {
      (producer.batches.length === 1 ? withOneBatch : withSeveralBatches).set(id, producer);
    }
    return new ProducerTable(DEFAULT_LIMITS, withOneBatch, withSeveralBatches);
  }

  /** Converts this table, whose producers each represent one request, into a request table. */
  toRequestTable(): RequestTable {
    const table = new RequestTable();
    for (const [id, { batches: [{ baseOffset, timeMs }] }] of this.single) {
      table.restoreRequest(id, { baseOffset, timeMs });
    }
    return table;
  }
}

/** The tables with which a partition detects duplicate batches. */
export interface SenderTables {
  readonly producers: ProducerTable;
  /** The first release stored each request as a producer with a single batch. */
  readonly requests: RequestTable | ProducerTable;
}

/** Returns whether the tables follow the rules of the first release. */
export function areOfFirstRelease({ requests }: SenderTables): boolean {
  return requests instanceof FirstReleaseProducers;
}

/**
 * Returns the tables with which to apply an entry. The tables are converted if the entry was
 * written by a release with other rules.
 */
export function tablesForEntry(
  tables: SenderTables,
  { isOfFirstRelease = false }: ApplyContext,
): SenderTables {
  const { producers, requests } = tables;
  if (isOfFirstRelease === areOfFirstRelease(tables)) return tables;
  if (producers instanceof FirstReleaseProducers && requests instanceof FirstReleaseProducers) {
    return { producers: producers.toProducerTable(), requests: requests.toRequestTable() };
  }
  if (producers.size + requests.size > 0) return tables;
  return { producers: new FirstReleaseProducers(), requests: new FirstReleaseProducers() };
}

/** Restores the tables from a snapshot of the first release. */
export function restoreFirstTables(producers: Packable, requests: Packable): SenderTables {
  return {
    producers: FirstReleaseProducers.restore(producers),
    requests: FirstReleaseProducers.restore(requests),
  };
}
