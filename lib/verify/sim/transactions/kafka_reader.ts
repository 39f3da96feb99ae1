/**
 * This module implements a Kafka consumer with `isolation.level=read_committed`. It reports each
 * message of one output partition to the ledger (the record of all transactions, see `ledger.ts`),
 * and checks that leader epochs never decrease while it reads forwards. It also checks that it
 * receives no empty batch, which kafkajs and kafka-go cannot pass.
 */

import { int32At, int64At, textOf } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import { BATCH_PREFIX_BYTES, field } from "../../../queue/batch/batch_header.ts";
import { recordsOf } from "../../../queue/batch/batch_reader.ts";
import { isEmptyBatch, isMarker } from "../../../queue/kafka/abort_markers.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import type { ClientProcess } from "../deployment/clients.ts";
import { KafkaSession, responseOrNull } from "./kafka_session.ts";
import type { Ledger } from "./ledger.ts";
import { OUTPUT } from "./options.ts";

const READ_COMMITTED = 1;
const POLL_MS = 300;
const MAX_BYTES = 1024 * 1024;

export class KafkaReader {
  private readonly session: KafkaSession;
  private offset = 0;
  private leaderEpoch = -1;

  /**
   * If `rereads` is true, the consumer often restarts at the first offset, because compaction may
   * have rewritten those batches.
   */
  constructor(
    private readonly process: ClientProcess,
    private readonly ledger: Ledger,
    private readonly partition: number,
    private readonly rereads: boolean,
  ) {
    this.session = new KafkaSession(process, 1_000);
  }

  /** Reads until the simulation ends. */
  async run(): Promise<void> {
    const { clock, random } = this.process;
    for (;; await sleep(clock, POLL_MS)) {
      if (this.rereads && random.chance(0.3)) [this.offset, this.leaderEpoch] = [0, -1];
      const records = await this.fetch();
      if (records === null) await this.session.backOff();
      else for (const batch of fetchedBatchesIn(records)) this.handleBatch(batch);
    }
  }

  private async fetch(): Promise<Uint8Array | null> {
    const { partition, offset: fetchOffset, session: { cluster } } = this;
    const partitions = [{ partition, fetchOffset, partitionMaxBytes: MAX_BYTES }];
    const response = await responseOrNull(cluster.callLeader(OUTPUT, partition, "Fetch", 11, {
      ...{ maxWaitMs: 0, minBytes: 1, maxBytes: MAX_BYTES, isolationLevel: READ_COMMITTED },
      topics: [{ topic: OUTPUT, partitions }],
    }));
    const found = response?.responses[0].partitions[0];
    return found?.errorCode === kafkaError.none ? found.records : null;
  }

  private handleBatch(batch: Uint8Array): void {
    const baseOffset = int64At(batch, field.baseOffset);
    const leaderEpoch = int32At(batch, field.leaderEpoch);
    this.ledger.assertInvariant(
      !isEmptyBatch(batch),
      `${OUTPUT}/${this.partition} returned an empty batch at offset ${baseOffset}`,
    );
    this.ledger.assertInvariant(
      leaderEpoch >= this.leaderEpoch,
      `the leader epoch of ${OUTPUT}/${this.partition} fell from ${this.leaderEpoch} to ` +
        `${leaderEpoch} at offset ${baseOffset}`,
    );
    this.leaderEpoch = leaderEpoch;
    this.offset = baseOffset + int32At(batch, field.lastOffsetDelta) + 1;
    if (isMarker(batch)) return;
    for (const { key } of recordsOf(batch)) this.ledger.recordRead(textOf(key!));
  }
}

/** Splits the records of a response. Unlike `batchesIn`, it accepts control batches. */
export function* fetchedBatchesIn(records: Uint8Array): Iterable<Uint8Array> {
  for (let at = 0; at < records.length;) {
    const end = at + BATCH_PREFIX_BYTES + int32At(records, at + field.length);
    yield records.subarray(at, end);
    at = end;
  }
}
