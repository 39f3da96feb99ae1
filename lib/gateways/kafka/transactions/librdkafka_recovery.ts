/**
 * This module helps librdkafka 2 to recover from a failed transaction. That client handles
 * UNKNOWN_PRODUCER_ID by aborting and obtaining a new epoch (KIP-360), whereas others may fail. No
 * guarantee depends on recognising it. `../../../coordinator/DESIGN.md` gives the reasons.
 */

import { kafkaHeaderOf } from "../../../broker/produce/first_batches.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";

/** The software that a client names in ApiVersions (KIP-511). */
export interface ClientSoftware {
  readonly clientSoftwareName: string;
  readonly clientSoftwareVersion: string;
}

/** The names under which a client reports librdkafka's version as its own. */
const LIBRDKAFKA_NAMES = ["librdkafka", "confluent-kafka-go", "confluent-kafka-dotnet"];
/** Other bindings append librdkafka's version to their own, as in `1.11.1-librdkafka-2.16.0`. */
const APPENDED_VERSION = /rdkafka-v?(\d+)\./;
const OWN_VERSION = /^v?(\d+)\./;
const FIRST_RECOVERING_MAJOR_VERSION = 2;

/** The errors for the size or the contents of a batch, after which its transaction must abort. */
const FINAL_REFUSALS: readonly KafkaErrorCode[] = [
  kafkaError.messageTooLarge,
  kafkaError.invalidRecord,
  kafkaError.invalidTimestamp,
];

/** The state of one connection of librdkafka 2, which belongs to a single producer. */
export class LibrdkafkaRecovery {
  /** The producer id and epoch of the last batch that was refused for good. */
  private failedEpoch: string | null = null;

  /** Returns null for other clients, and for a librdkafka whose software name has been changed. */
  static of(software: ClientSoftware): LibrdkafkaRecovery | null {
    const pattern = LIBRDKAFKA_NAMES.includes(software.clientSoftwareName)
      ? OWN_VERSION
      : APPENDED_VERSION;
    const majorVersion = Number(pattern.exec(software.clientSoftwareVersion)?.[1] ?? 0);
    return majorVersion >= FIRST_RECOVERING_MAJOR_VERSION ? new LibrdkafkaRecovery() : null;
  }

  /**
   * Returns the code with which a batch is refused. A batch of a transaction that cannot commit any
   * more must not get a retriable one. librdkafka would queue the batch without ever sending it
   * again, and its commit would wait until the transaction has timed out.
   */
  refusalOf(batch: Uint8Array, code: KafkaErrorCode): KafkaErrorCode {
    const header = kafkaHeaderOf(batch);
    if (!header?.isTransactional) return code;
    const epoch = `${header.producerId} ${header.producerEpoch}`;
    if (FINAL_REFUSALS.includes(code)) this.failedEpoch = epoch;
    const hasFailed = code === kafkaError.outOfOrderSequenceNumber ||
      (code === kafkaError.notEnoughReplicas && epoch === this.failedEpoch);
    return hasFailed ? kafkaError.unknownProducerId : code;
  }
}
