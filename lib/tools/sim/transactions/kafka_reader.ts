/**
 * A Kafka consumer with `isolation.level=read_committed`. It shows the ledger each message of one partition
 * of the output, and checks that leader epochs never fall while it reads forwards.
 */

import { textOf } from "../../../base/bytes.ts";
import { sleep } from "../../../base/clock.ts";
import { readBatchHeader } from "../../../queue/batch/batch_header.ts";
import { batchesIn, recordsOf } from "../../../queue/batch/batch_reader.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import type { ClientProcess } from "../deployment/clients.ts";
import { answered, KafkaSession } from "./kafka_session.ts";
import type { Ledger } from "./ledger.ts";
import { OUTPUT } from "./options.ts";

const READ_COMMITTED = 1;
const POLL_MS = 300;
const MAX_BYTES = 1024 * 1024;

export class KafkaReader {
  private readonly session: KafkaSession;
  private offset = 0;
  private leaderEpoch = -1;

  /** `rereads`: it often starts again at the first offset, which compaction may have rewritten. */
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
      else for (const batch of batchesIn(records)) this.take(batch);
    }
  }

  private async fetch(): Promise<Uint8Array | null> {
    const { partition, offset: fetchOffset, session: { cluster } } = this;
    const partitions = [{ partition, fetchOffset, partitionMaxBytes: MAX_BYTES }];
    const answer = await answered(cluster.askLeader(OUTPUT, partition, "Fetch", 11, {
      ...{ maxWaitMs: 0, minBytes: 1, maxBytes: MAX_BYTES, isolationLevel: READ_COMMITTED },
      topics: [{ topic: OUTPUT, partitions }],
    }));
    const found = answer?.responses[0].partitions[0];
    return found?.errorCode === kafkaError.none ? found.records : null;
  }

  private take(batch: Uint8Array): void {
    const { baseOffset, offsets, leaderEpoch } = readBatchHeader(batch);
    this.ledger.demand(
      leaderEpoch >= this.leaderEpoch,
      `the leader epoch of ${OUTPUT}/${this.partition} fell from ${this.leaderEpoch} to ` +
        `${leaderEpoch} at offset ${baseOffset}`,
    );
    this.leaderEpoch = leaderEpoch;
    this.offset = baseOffset + offsets;
    for (const { key } of recordsOf(batch)) this.ledger.noteRead(textOf(key!));
  }
}
