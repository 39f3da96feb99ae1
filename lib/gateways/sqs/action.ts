/**
 * This module defines what an SQS action receives and returns, independently of the dialect. A
 * dialect is one of the two wire formats of SQS, which are JSON and Query.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { Permission, Principal } from "../../protocol/access/access.ts";
import type { PollSignal } from "../../protocol/access/poll_signal.ts";
import type { ManagerRequests } from "../../protocol/access/delegation.ts";
import type { Client } from "../../client/client.ts";
import type { TopicDirectory } from "../../client/connection/topic_directory.ts";
import type { ActionName, SHAPES, ValueOf } from "./shapes.ts";
import type { ReceivedRequest } from "../../base/requests/received_request.ts";

export type { ActionName, AttributeValue, FailedEntry, SqsMessage } from "./shapes.ts";

/**
 * The input of an action. Its types have been checked, its required scalars are present, and its
 * binary values are valid base64. A required list or map may be empty, because the Query dialect
 * cannot tell an empty one from a missing one. Maps have no prototype, so any key is safe.
 */
export type Input<Name extends ActionName> = ValueOf<(typeof SHAPES)[Name]["input"]>;

/**
 * The output of an action. Both dialects omit undefined members from the response. Only the JSON
 * dialect sends empty lists and maps.
 */
export type Output<Name extends ActionName> = (typeof SHAPES)[Name]["output"] extends null ? void
  : ValueOf<(typeof SHAPES)[Name]["output"]>;

export interface ActionContext {
  /** Returns the signal for a long poll that needs a permission. */
  watch(permission: Permission, topic: string): PollSignal;
  /**
   * The server's own client, which has all permissions. It is the same object for all requests, so
   * it can be the key of caches.
   */
  readonly client: Client;
  readonly topics: TopicDirectory;
  readonly clock: Clock;
  readonly principal: Principal;
  /** The address of the caller. */
  readonly from: string;
  /** Sends requests as the caller, so that its permissions apply and the audit log names it. */
  readonly managers: ManagerRequests;
  /** The origin of the changes that the action sends to other servers. */
  readonly received: ReceivedRequest;
  /** The access key that signed the request, or an empty string. */
  readonly accessKey: string;
  /** The URL under which the caller reached this server, without a trailing slash. */
  readonly baseUrl: string;
  /**
   * The account id in the URLs and ARNs of responses. The URLs and ARNs in requests may name any
   * account.
   */
  readonly account: string;
  /** The region for which the request was signed. All regions have the same queues. */
  readonly region: string;
  readonly dialect: "json" | "query";
  /** The `X-Amzn-Trace-Id` header of the request. */
  readonly traceHeader: string | undefined;
  /** Aborted when the caller disconnects. */
  readonly signal: AbortSignal;
  /** Returns whether the server is stopping, in which case a long poll should return early. */
  isServerStopping(): boolean;
  /**
   * Throws unless the caller has the permission and its key is still valid. Every action calls it
   * before it reveals or changes anything, and a long poll calls it again after its wait.
   */
  authorize(permission: Permission, topic: string): void;
  allows(permission: Permission, topic: string): boolean;
}

/** Rejects with an `SqsError`, or with any other error, which `toSqsError` then converts. */
export type Action<Name extends ActionName> = (
  input: Input<Name>,
  context: ActionContext,
) => Promise<Output<Name>>;

export type Actions = { readonly [Name in ActionName]: Action<Name> };
