/**
 * This module defines the errors that a user or a script can encounter. Each has a message of the
 * form `Cannot <action> <thing>: <reason>`, a stable code, and a flag that indicates whether the
 * same request may be sent again unchanged. A new code needs a description for the manual, in
 * `error_descriptions.ts`.
 */

import { type ErrorSubcode, knownSubcode } from "./error_subcodes.ts";
import {
  Sentence,
  sentenceFromWire,
  sentenceToWire,
  type Text,
  type WireSentence,
} from "./text/sentence.ts";
import type { Wording } from "./text/phrases.ts";

/**
 * The error codes. If the outcome is `certain`, the request had no effect and never will. If it is
 * `unknown`, the request may have taken effect. A caller may resend a request after a `retryable`
 * error. If the outcome is unknown, it must reuse the same session and sequence number (or request
 * id), so that the server can detect the duplicate.
 */
export const errorCodes = {
  // consensus and transport
  not_leader: { retryable: true, outcome: "certain" },
  unavailable: { retryable: true, outcome: "certain" },
  outcome_unknown: { retryable: true, outcome: "unknown" },
  overloaded: { retryable: true, outcome: "certain" },
  shutting_down: { retryable: true, outcome: "certain" },
  cancelled: { retryable: true, outcome: "unknown" },
  connection_closed: { retryable: true, outcome: "unknown" },
  deadline_exceeded: { retryable: true, outcome: "unknown" },
  request_expired: { retryable: true, outcome: "certain" },
  session_expired: { retryable: false, outcome: "certain" },
  stale_sequence: { retryable: false, outcome: "certain" },
  membership_change_in_progress: { retryable: true, outcome: "certain" },
  invalid_membership: { retryable: false, outcome: "certain" },
  // identity
  bad_handshake: { retryable: false, outcome: "certain" },
  wrong_cluster: { retryable: false, outcome: "certain" },
  wrong_replica: { retryable: true, outcome: "certain" },
  /** The connection has not authenticated as required. */
  unauthorized: { retryable: false, outcome: "certain" },
  /**
   * The client's IP address must wait, because too many wrong passwords came from that address.
   * Another client may have sent them.
   */
  too_many_attempts: { retryable: true, outcome: "certain" },
  /** The user lacks a permission, which the message names. */
  not_authorized: { retryable: false, outcome: "certain" },
  no_such_user: { retryable: false, outcome: "certain" },
  user_exists: { retryable: false, outcome: "certain" },
  /**
   * The user cannot be removed or demoted, because the cluster would have no administrator left.
   */
  last_admin: { retryable: false, outcome: "certain" },
  superseded: { retryable: false, outcome: "certain" },
  rolled_back: { retryable: false, outcome: "certain" },
  /**
   * A replica's state differs from the state of the other replicas, although all applied the same
   * commands.
   */
  diverged: { retryable: false, outcome: "certain" },
  unknown_group: { retryable: true, outcome: "certain" },
  // framing and encoding
  frame_too_large: { retryable: false, outcome: "certain" },
  malformed: { retryable: false, outcome: "certain" },
  unknown_method: { retryable: false, outcome: "certain" },
  no_such_route: { retryable: false, outcome: "certain" },
  refused_origin: { retryable: false, outcome: "certain" },
  unsupported_version: { retryable: false, outcome: "certain" },
  // storage
  disk_full: { retryable: true, outcome: "certain" },
  /** The state has reached its size limit. Commands that shrink it are still accepted. */
  storage_full: { retryable: false, outcome: "certain" },
  disk_failed: { retryable: false, outcome: "unknown" },
  corrupt: { retryable: false, outcome: "certain" },
  address_in_use: { retryable: false, outcome: "certain" },
  data_directory_locked: { retryable: false, outcome: "certain" },
  // commands
  file_exists: { retryable: false, outcome: "certain" },
  usage: { retryable: false, outcome: "certain" },
  unknown_command: { retryable: false, outcome: "certain" },
  invalid_argument: { retryable: false, outcome: "certain" },
  internal: { retryable: false, outcome: "unknown" },
  // the Raft library
  apply_failed: { retryable: false, outcome: "unknown" },
  machine_failed: { retryable: false, outcome: "certain" },
  replay_differs: { retryable: false, outcome: "certain" },
  // bank
  insufficient_funds: { retryable: false, outcome: "certain" },
  no_such_account: { retryable: false, outcome: "certain" },
  invalid_amount: { retryable: false, outcome: "certain" },
  balance_limit: { retryable: false, outcome: "certain" },
  invalid_account: { retryable: false, outcome: "certain" },
  same_account: { retryable: false, outcome: "certain" },
  // key-value store
  no_such_key: { retryable: false, outcome: "certain" },
  key_exists: { retryable: false, outcome: "certain" },
  value_differs: { retryable: false, outcome: "certain" },
  /** A write's `ifRevision` is not the revision of its key. */
  revision_differs: { retryable: false, outcome: "certain" },
  invalid_key: { retryable: false, outcome: "certain" },
  key_too_large: { retryable: false, outcome: "certain" },
  value_too_large: { retryable: false, outcome: "certain" },
  changes_forgotten: { retryable: false, outcome: "certain" },
  /** Another holder had the lock for as long as the caller was willing to wait. */
  lock_taken: { retryable: false, outcome: "certain" },
  /** The holder of a lock must stop, because the lock may soon have another holder or already has. */
  lock_lost: { retryable: false, outcome: "certain" },
  // queue
  not_enough_brokers: { retryable: true, outcome: "certain" },
  no_such_topic: { retryable: false, outcome: "certain" },
  too_many_partitions: { retryable: false, outcome: "certain" },
  topic_exists: { retryable: false, outcome: "certain" },
  invalid_topic: { retryable: false, outcome: "certain" },
  topic_replaced: { retryable: false, outcome: "certain" },
  no_such_partition: { retryable: false, outcome: "certain" },
  no_such_broker: { retryable: false, outcome: "certain" },
  no_such_producer: { retryable: false, outcome: "certain" },
  no_such_consumer: { retryable: false, outcome: "certain" },
  wrong_topic: { retryable: false, outcome: "certain" },
  message_too_large: { retryable: false, outcome: "certain" },
  invalid_batch: { retryable: false, outcome: "certain" },
  out_of_order_sequence: { retryable: false, outcome: "certain" },
  producer_fenced: { retryable: false, outcome: "certain" },
  /** The transaction has ended, or the partition is not part of it. */
  no_transaction: { retryable: false, outcome: "certain" },
  offset_out_of_range: { retryable: false, outcome: "certain" },
  no_such_group: { retryable: false, outcome: "certain" },
  no_such_schedule: { retryable: false, outcome: "certain" },
  no_such_step: { retryable: false, outcome: "certain" },
  no_such_job: { retryable: false, outcome: "certain" },
  /** The job is dead, or was cancelled, has expired or was lost. */
  job_failed: { retryable: false, outcome: "certain" },
  /** A signal was sent to a job that is finished. */
  job_finished: { retryable: false, outcome: "certain" },
  /** The job is finished, but its result is not stored. */
  forgotten: { retryable: false, outcome: "certain" },
  /** A step was sent before its value had been uploaded completely to the present coordinator. */
  upload_needed: { retryable: false, outcome: "certain" },
  /** The servers have lost a large value that its job still needs. */
  value_lost: { retryable: false, outcome: "certain" },
  results_not_kept: { retryable: false, outcome: "certain" },
  no_such_member: { retryable: false, outcome: "certain" },
  too_many_groups: { retryable: false, outcome: "certain" },
  group_not_empty: { retryable: false, outcome: "certain" },
  fenced: { retryable: false, outcome: "certain" },
} as const;

/**
 * The stable codes that this version of the library knows. Error codes are an open set, so later
 * versions add to them. Give a `switch` a `default`, and make a table a `Partial<Record<…>>`.
 */
export type ErrorCode = keyof typeof errorCodes;

/**
 * A code of any release, including later ones. Use it for tables of codes, and for the codes in the
 * JSON of the HTTP API and of commands, which a newer server may extend.
 */
export type AnyErrorCode = ErrorCode | (string & Record<never, never>);

/** The wire form of an error; see `errorToWire`. */
export type WireError = readonly [
  code: string,
  message: string,
  retryable: boolean,
  leader: string | null,
];

/** Optional parts of an error besides its code and message. */
export interface ErrorDetails {
  /** The address of the leader, if known. The client should send the request there. */
  readonly leader?: string | undefined;
  /** Overrides the default `retryable` flag of the code. */
  readonly retryable?: boolean;
  /** True if a server returned this error, and false if the server could not be reached. */
  readonly answered?: boolean;
  /** The error that caused it. */
  readonly cause?: unknown;
  /**
   * The default is the subcode of `cause`.
   *
   * @internal
   */
  readonly subcode?: ErrorSubcode | undefined;
}

/** The messages that have phrases. A field would appear in the public type and in printed errors. */
const sentences = new WeakMap<Error, Sentence>();

/** The class of all errors that are not bugs. */
export class TrilogError extends Error {
  /** The name that `toString` prints. */
  override readonly name = "TrilogError";
  /** The stable error code, intended for programs. An unknown code of a newer server is `internal`. */
  readonly code: ErrorCode;
  /** Whether the same request may be sent again unchanged. */
  readonly retryable: boolean;
  /** The address of the leader, if known. The client should send the request there. */
  readonly leader: string | undefined;
  /** True if a server returned this error, and false if the server could not be reached. */
  readonly answered: boolean;
  /**
   * Tells apart the causes that share a code. It outlasts a change of the code, such as the one to
   * `outcome_unknown`, so only the code says whether the request has had an effect.
   *
   * @internal
   */
  declare readonly subcode?: ErrorSubcode;

  /** `message` has the form `Cannot <action> <thing>: <reason>`. */
  constructor(code: ErrorCode, message: string, details?: ErrorDetails);
  /** @internal */
  constructor(code: ErrorCode, message: Text, details?: ErrorDetails);
  /** @internal */
  constructor(code: ErrorCode, message: Text, details: ErrorDetails = {}) {
    super(String(message), details.cause === undefined ? undefined : { cause: details.cause });
    if (message instanceof Sentence && message.hasPhrases) sentences.set(this, message);
    this.code = code;
    this.retryable = details.retryable ?? errorCodes[code].retryable;
    this.leader = details.leader;
    this.answered = details.answered ?? false;
    const { cause, subcode = cause instanceof TrilogError ? cause.subcode : undefined } = details;
    if (subcode !== undefined) this.subcode = subcode;
  }

  /** Whether the request may have taken effect although it failed. */
  get outcomeUnknown(): boolean {
    return errorCodes[this.code].outcome === "unknown";
  }
}

/** Whether `value` is one of our stable codes. */
export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === "string" && Object.hasOwn(errorCodes, value);
}

/**
 * Like `instanceof Error`, but also true for an error of another realm. Jest runs the library in a
 * realm of its own, to which the errors of Node.js do not belong.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === "[object Error]";
}

/** Converts any thrown value to a {@link TrilogError}. Other errors get the code `internal`. */
export function toTrilogError(thrown: unknown): TrilogError {
  if (thrown instanceof TrilogError) return thrown;
  const text = isError(thrown) ? thrown.message : String(thrown);
  return new TrilogError("internal", `Cannot carry on: ${text}`, { cause: thrown });
}

/** Returns the message of an error with its phrases. */
export function sentenceOf(error: Error): Sentence {
  return sentences.get(error) ?? Sentence.of(error.message);
}

/**
 * Returns an error with another message. It is a copy, because several calls may fail with one
 * error. A subclass composes its own message, and is returned unchanged.
 */
export function withMessage(error: TrilogError, message: Text): TrilogError {
  if (String(message) === error.message || error.constructor !== TrilogError) return error;
  const { code, leader, retryable, answered, cause, subcode } = error;
  return new TrilogError(code, message, { leader, retryable, answered, cause, subcode });
}

/** Returns an error in a front end's words, and anything else as it is. */
export function inWords<Thrown>(thrown: Thrown, wording: Wording): Thrown | TrilogError {
  if (!(thrown instanceof TrilogError)) return thrown;
  return withMessage(thrown, sentenceOf(thrown).in(wording));
}

/**
 * A client in this process was closed. This error ends retry loops, so that the process can exit.
 */
export class ClientClosedError extends TrilogError {
  constructor(address: string) {
    super("unavailable", `Cannot reach ${address}: this client was closed`, { retryable: false });
  }
}

/** Whether a call failed because its client was closed. */
export function isCausedByClosedClient(thrown: unknown): boolean {
  return thrown instanceof ClientClosedError ||
    (thrown instanceof TrilogError && isCausedByClosedClient(thrown.cause));
}

/**
 * Whether a server should tell its caller to retry after this error. That includes the error of a
 * closed client, because a stopping server closes its own clients, and its callers should try
 * another server.
 */
export function isTemporary(thrown: unknown): boolean {
  return toTrilogError(thrown).retryable || isCausedByClosedClient(thrown);
}

/** Converts an error to its wire form. */
export function errorToWire(error: TrilogError): WireError {
  return [error.code, error.message, isTemporary(error), error.leader ?? null];
}

/** What a response carries beside the wire form of its error. */
export interface ErrorAnnex {
  readonly subcode: string | null;
  /** The message with its phrases, or an empty list if it has none. */
  readonly phrases: WireSentence;
}

export function errorAnnex(error: TrilogError): ErrorAnnex {
  const message = sentenceOf(error);
  return {
    subcode: error.subcode ?? null,
    phrases: message.hasPhrases ? sentenceToWire(message) : [],
  };
}

/**
 * Converts the wire form and the parts of its annex to an error. An unknown code from a newer
 * peer becomes `internal`.
 */
export function errorFromWire(
  wire: WireError,
  subcode: unknown = null,
  phrases: unknown = null,
): TrilogError {
  const [code, text, retryable, leader] = wire;
  const sent = sentenceFromWire(phrases);
  const message = sent !== null && String(sent) === text ? sent : text;
  return new TrilogError(isErrorCode(code) ? code : "internal", message, {
    retryable,
    leader: leader ?? undefined,
    answered: true,
    subcode: knownSubcode(subcode),
  });
}
