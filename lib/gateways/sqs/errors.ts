/**
 * PURE. This module defines the errors of Amazon SQS, and converts trilog's errors to them. SQS has
 * two wire formats ("dialects"), JSON and Query, which name errors differently.
 */

import { type ErrorCode, isTemporary, toTrilogError } from "../../base/errors.ts";

const LEGACY = "AWS.SimpleQueueService.";

/**
 * The errors by the name of their exception in the JSON dialect, each with its HTTP status and its
 * code in the Query dialect. Programs compare both the name and the code.
 */
export const SQS_ERRORS = {
  AccessDeniedException: [403, "AccessDenied"],
  BatchEntryIdsNotDistinct: [400, `${LEGACY}BatchEntryIdsNotDistinct`],
  BatchRequestTooLong: [400, `${LEGACY}BatchRequestTooLong`],
  EmptyBatchRequest: [400, `${LEGACY}EmptyBatchRequest`],
  IncompleteSignatureException: [400, "IncompleteSignature"],
  InternalFailure: [500, "InternalError"],
  InvalidAction: [400, "InvalidAction"],
  InvalidAddress: [404, "InvalidAddress"],
  InvalidAttributeName: [400, "InvalidAttributeName"],
  InvalidAttributeValue: [400, "InvalidAttributeValue"],
  InvalidBatchEntryId: [400, `${LEGACY}InvalidBatchEntryId`],
  InvalidIdFormat: [400, "InvalidIdFormat"],
  InvalidMessageContents: [400, "InvalidMessageContents"],
  InvalidParameterValueException: [400, "InvalidParameterValue"],
  InvalidSignatureException: [403, "SignatureDoesNotMatch"],
  MalformedQueryString: [400, "MalformedQueryString"],
  MessageNotInflight: [400, `${LEGACY}MessageNotInflight`],
  MissingAuthenticationTokenException: [403, "MissingAuthenticationToken"],
  MissingRequiredParameterException: [400, "MissingParameter"],
  OverLimit: [403, "OverLimit"],
  PurgeQueueInProgress: [403, `${LEGACY}PurgeQueueInProgress`],
  QueueDeletedRecently: [400, `${LEGACY}QueueDeletedRecently`],
  QueueDoesNotExist: [400, `${LEGACY}NonExistentQueue`],
  QueueNameExists: [400, "QueueAlreadyExists"],
  ReceiptHandleIsInvalid: [404, "ReceiptHandleIsInvalid"],
  RequestThrottled: [403, "RequestThrottled"],
  ResourceNotFoundException: [404, "ResourceNotFoundException"],
  SerializationException: [400, "MalformedInput"],
  ServiceUnavailable: [503, "ServiceUnavailable"],
  TooManyEntriesInBatchRequest: [400, `${LEGACY}TooManyEntriesInBatchRequest`],
  UnknownOperationException: [404, "UnknownOperationException"],
  UnsupportedOperation: [400, `${LEGACY}UnsupportedOperation`],
} as const;

export type SqsException = keyof typeof SQS_ERRORS;
/** The name of an exception, or its code in the Query dialect. */
export type SqsErrorName = SqsException | (typeof SQS_ERRORS)[SqsException][1];

const EXCEPTIONS = new Map(
  (Object.keys(SQS_ERRORS) as SqsException[]).flatMap((exception): [string, SqsException][] => [
    [exception, exception],
    [SQS_ERRORS[exception][1], exception],
  ]),
);

/** An error that is sent to the client as it is. */
export class SqsError extends Error {
  override readonly name = "SqsError";
  readonly exception: SqsException;
  /** The code in the Query dialect. The failed entries of a batch carry it in both dialects. */
  readonly code: string;
  readonly status: number;

  constructor(name: SqsErrorName, message: string) {
    super(message);
    this.exception = EXCEPTIONS.get(name)!;
    [this.status, this.code] = SQS_ERRORS[this.exception];
  }

  /** Whether the request was wrong. SDKs retry the other errors. */
  get senderFault(): boolean {
    return this.status < 500;
  }
}

export function missingParameterError(name: string): SqsError {
  return new SqsError("MissingParameter", `The request must contain the parameter ${name}.`);
}

export function noSuchQueueError(): SqsError {
  return new SqsError("QueueDoesNotExist", "The specified queue does not exist.");
}

const TRANSLATIONS: { readonly [Code in ErrorCode]?: SqsErrorName } = {
  unauthorized: "AccessDenied",
  not_authorized: "AccessDenied",
  refused_origin: "AccessDenied",
  too_many_attempts: "RequestThrottled",
  topic_exists: "QueueAlreadyExists",
  invalid_topic: "InvalidParameterValue",
  invalid_argument: "InvalidParameterValue",
  message_too_large: "InvalidParameterValue",
  malformed: "MalformedInput",
  too_many_partitions: "OverLimit",
  too_many_groups: "OverLimit",
  storage_full: "OverLimit",
  unsupported_version: "UnsupportedOperation",
  unknown_method: "UnsupportedOperation",
  group_not_empty: "UnsupportedOperation",
  // No request names a partition, so its queue was just created again with fewer of them.
  no_such_partition: "ServiceUnavailable",
  unavailable: "ServiceUnavailable",
  // A retry finds the new queue, or uses a new producer.
  topic_replaced: "ServiceUnavailable",
  producer_fenced: "ServiceUnavailable",
  out_of_order_sequence: "ServiceUnavailable",
  session_expired: "ServiceUnavailable",
};

/** Converts any thrown value. Whatever a retry may cure becomes a 503, which every SDK retries. */
export function toSqsError(thrown: unknown): SqsError {
  if (thrown instanceof SqsError) return thrown;
  const error = toTrilogError(thrown);
  if (error.code === "no_such_topic") return noSuchQueueError();
  const mayRetry = isTemporary(error) ||
    (error.outcomeUnknown && error.code !== "internal");
  const name = TRANSLATIONS[error.code] ?? (mayRetry ? "ServiceUnavailable" : "InternalError");
  return new SqsError(name, error.message);
}
