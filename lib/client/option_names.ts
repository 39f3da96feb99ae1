/** These are the options of the calls to which trilog's own commands and servers pass further ones. */

import type { ConsumerOptions } from "./consumer/consumer_options.ts";
import type { ReaderOptions } from "./consumer/partition_reader.ts";
import type { ProducerOptions } from "./producer/producer_options.ts";
import type { TransactionOptions } from "./transactions/transactions.ts";
import type { FieldNames } from "./known_fields.ts";
import type { WorkOptions } from "./workers/work_options.ts";

export const PRODUCER_OPTIONS: FieldNames<ProducerOptions> = {
  lingerMs: true,
  batchBytes: true,
  compression: true,
  acks: true,
  deliveryMs: true,
  bufferBytes: true,
};

export const CONSUMER_OPTIONS: FieldNames<ConsumerOptions> = {
  from: true,
  onBehind: true,
  onOutOfRange: true,
  doneBy: true,
  autoCommit: true,
  autoCommitMs: true,
  strategy: true,
  sessionTimeoutMs: true,
  revokeMs: true,
  maxBytes: true,
  patienceMs: true,
  name: true,
  instanceId: true,
  until: true,
  oldestFirst: true,
  onLoss: true,
  onAssigned: true,
  onRevoked: true,
  onLost: true,
};

export const READER_OPTIONS: FieldNames<ReaderOptions> = {
  from: true,
  onBehind: true,
  maxBytes: true,
  maxWaitMs: true,
  patienceMs: true,
  signal: true,
  onReplaced: true,
  onLoss: true,
  groupId: true,
};

export const TRANSACTION_OPTIONS: FieldNames<TransactionOptions> = {
  consumer: true,
  id: true,
  timeoutMs: true,
  compression: true,
};

export const WORK_OPTIONS: FieldNames<WorkOptions> = {
  group: true,
  retries: true,
  backoffMs: true,
  longestBackoffMs: true,
  leaseMs: true,
  deadLetters: true,
  ordered: true,
  from: true,
  prefetch: true,
  abortWhenCutOff: true,
  name: true,
  exactIntegers: true,
  strictValues: true,
};
