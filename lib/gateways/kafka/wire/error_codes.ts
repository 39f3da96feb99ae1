/**
 * PURE. This module lists the Kafka error codes that trilog uses, and maps trilog's errors to them.
 */

import { type ErrorCode, isTemporary, toTrilogError, TrilogError } from "../../../base/errors.ts";
import {
  CorruptBatchError,
  DelayedBatchStored,
  NotInTransaction,
  TimestampOutOfRange,
} from "../../../protocol/batch/varint.ts";

export const kafkaError = {
  none: 0,
  unknown: -1,
  offsetOutOfRange: 1,
  corruptMessage: 2,
  unknownTopicOrPartition: 3,
  leaderNotAvailable: 5,
  notLeaderOrFollower: 6,
  requestTimedOut: 7,
  messageTooLarge: 10,
  offsetMetadataTooLarge: 12,
  coordinatorLoadInProgress: 14,
  coordinatorNotAvailable: 15,
  notCoordinator: 16,
  invalidTopic: 17,
  notEnoughReplicas: 19,
  notEnoughReplicasAfterAppend: 20,
  invalidRequiredAcks: 21,
  illegalGeneration: 22,
  inconsistentGroupProtocol: 23,
  invalidGroupId: 24,
  unknownMemberId: 25,
  invalidSessionTimeout: 26,
  rebalanceInProgress: 27,
  topicAuthorizationFailed: 29,
  groupAuthorizationFailed: 30,
  clusterAuthorizationFailed: 31,
  invalidTimestamp: 32,
  unsupportedSaslMechanism: 33,
  illegalSaslState: 34,
  unsupportedVersion: 35,
  topicAlreadyExists: 36,
  invalidPartitions: 37,
  invalidReplicationFactor: 38,
  invalidReplicaAssignment: 39,
  invalidConfig: 40,
  notController: 41,
  invalidRequest: 42,
  unsupportedForMessageFormat: 43,
  outOfOrderSequenceNumber: 45,
  duplicateSequenceNumber: 46,
  invalidProducerEpoch: 47,
  invalidTransactionState: 48,
  invalidProducerIdMapping: 49,
  invalidTransactionTimeout: 50,
  concurrentTransactions: 51,
  transactionalIdAuthorizationFailed: 53,
  operationNotAttempted: 55,
  kafkaStorageError: 56,
  securityDisabled: 54,
  saslAuthenticationFailed: 58,
  unknownProducerId: 59,
  nonEmptyGroup: 68,
  groupIdNotFound: 69,
  fetchSessionIdNotFound: 70,
  invalidFetchSessionEpoch: 71,
  fencedLeaderEpoch: 74,
  unknownLeaderEpoch: 75,
  memberIdRequired: 79,
  groupMaxSizeReached: 81,
  fencedInstanceId: 82,
  preferredLeaderNotAvailable: 80,
  eligibleLeadersNotAvailable: 83,
  electionNotNeeded: 84,
  noReassignmentInProgress: 85,
  groupSubscribedToTopic: 86,
  invalidRecord: 87,
  unstableOffsetCommit: 88,
  producerFenced: 90,
  resourceNotFound: 91,
  duplicateResource: 92,
  unacceptableCredential: 93,
  unknownTopicId: 100,
  transactionalIdNotFound: 105,
  fetchSessionTopicIdError: 106,
  invalidRecordState: 121,
  shareSessionNotFound: 122,
  invalidShareSessionEpoch: 123,
  fencedMemberEpoch: 110,
  unreleasedInstanceId: 111,
  unsupportedAssignor: 112,
  staleMemberEpoch: 113,
  mismatchedEndpointType: 114,
  unsupportedEndpointType: 115,
  invalidRegularExpression: 128,
  rebootstrapRequired: 129,
} as const;

export type KafkaErrorCode = (typeof kafkaError)[keyof typeof kafkaError];

/** The Kafka error code for each trilog error code. Codes that are not listed map to `unknown`. */
const codes: Partial<Record<ErrorCode, KafkaErrorCode>> = {
  not_leader: kafkaError.notLeaderOrFollower,
  unknown_group: kafkaError.notLeaderOrFollower,
  shutting_down: kafkaError.notLeaderOrFollower,
  outcome_unknown: kafkaError.requestTimedOut,
  deadline_exceeded: kafkaError.requestTimedOut,
  connection_closed: kafkaError.requestTimedOut,
  unavailable: kafkaError.notEnoughReplicas,
  overloaded: kafkaError.notEnoughReplicas,
  not_enough_brokers: kafkaError.invalidReplicationFactor,
  disk_full: kafkaError.kafkaStorageError,
  disk_failed: kafkaError.kafkaStorageError,
  corrupt: kafkaError.kafkaStorageError,
  message_too_large: kafkaError.messageTooLarge,
  invalid_batch: kafkaError.invalidRecord,
  out_of_order_sequence: kafkaError.outOfOrderSequenceNumber,
  producer_fenced: kafkaError.invalidProducerEpoch,
  no_transaction: kafkaError.invalidTransactionState,
  offset_out_of_range: kafkaError.offsetOutOfRange,
  too_many_partitions: kafkaError.invalidPartitions,
  cancelled: kafkaError.requestTimedOut,
  no_such_topic: kafkaError.unknownTopicOrPartition,
  no_such_partition: kafkaError.unknownTopicOrPartition,
  invalid_topic: kafkaError.invalidTopic,
  no_such_user: kafkaError.resourceNotFound,
  topic_exists: kafkaError.topicAlreadyExists,
  invalid_argument: kafkaError.invalidRequest,
  unauthorized: kafkaError.clusterAuthorizationFailed,
  not_authorized: kafkaError.topicAuthorizationFailed,
  // The broker refused this login without checking the password. The code must therefore not
  // indicate a wrong password, which some clients treat as fatal.
  too_many_attempts: kafkaError.notEnoughReplicas,
};

/**
 * An error that specifies its Kafka error code directly, because no trilog error code maps to that
 * code.
 */
export class KafkaRefusal extends TrilogError {
  constructor(readonly kafkaCode: KafkaErrorCode, message: string) {
    super("invalid_argument", message);
  }
}

/** Returns the Kafka error code for any thrown value. */
export function kafkaErrorOf(thrown: unknown): KafkaErrorCode {
  if (thrown instanceof KafkaRefusal) return thrown.kafkaCode;
  if (thrown instanceof CorruptBatchError) return kafkaError.corruptMessage;
  if (thrown instanceof TimestampOutOfRange) return kafkaError.invalidTimestamp;
  // librdkafka then aborts and obtains a new epoch, whereas error 45 would be fatal to it.
  if (thrown instanceof DelayedBatchStored) return kafkaError.unknownProducerId;
  if (thrown instanceof NotInTransaction) return kafkaError.invalidTransactionState;
  return codes[toTrilogError(thrown).code] ?? kafkaError.unknown;
}

/**
 * Returns the Kafka error code for an error during a read. The Java consumer treats any unexpected
 * code as fatal. Every temporary error is therefore reported as NOT_LEADER_OR_FOLLOWER, which all
 * clients retry.
 */
export function readErrorCodeOf(thrown: unknown): KafkaErrorCode {
  return isTemporary(thrown) ? kafkaError.notLeaderOrFollower : kafkaErrorOf(thrown);
}
