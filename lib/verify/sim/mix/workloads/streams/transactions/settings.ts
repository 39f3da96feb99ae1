/** This module defines the topics and the settings of the workload `transactions`. */

/** The topic whose offsets transactions commit, and the topic that all of them write to. */
export const INPUT = "input";
export const OUTPUT = "output";
/** The partitions of both topics that programs use. */
export const PARTITIONS = [0, 1] as const;

export type ProgramKind = "kafka_writer" | "kafka_member" | "library_writer" | "library_copier";

export interface Settings {
  readonly programs: readonly ProgramKind[];
  /** Whether Kafka producers report the software name by which brokers recognise librdkafka 2. */
  readonly isLibrdkafka2: boolean;
  readonly isCompacted: boolean;
  /** The longest time for which a program keeps a transaction open on purpose. */
  readonly maxOpenMs: number;
  /** The share of the library's transactions that send a batch before their function returns. */
  readonly largeShare: number;
  /** The size of the other messages. */
  readonly messageBytes?: number;
  /** Whether programs read the output while their transactions are open. */
  readonly readsOutput?: boolean;
}
