/**
 * PURE. This module declares the methods with which a gateway deduplicates a whole route. A route may
 * read before it changes, so its copies do not send the same requests to the coordinator.
 */

import * as t from "../base/encoding/codec.ts";
import { harmlessBecause } from "../base/requests/effects.ts";
import { method, partitionFields, readMethod } from "./method.ts";
import { TrilogError } from "../base/errors.ts";

const routeFields = {
  ...partitionFields,
  /** The gateway's caller, or "" if that is no user. */
  user: t.label,
  routeId: t.token,
};

export const findOutcomeMethod = readMethod("groups.find_outcome", routeFields, {
  outcome: t.nullable(t.binary),
});

/** Afterwards, the coordinator refuses every change that is made on behalf of this route's request. */
export const storeOutcomeMethod = method(
  "groups.store_outcome",
  harmlessBecause("the first outcome stays"),
  {
    ...routeFields,
    isRetry: t.flag,
    outcome: t.binary,
  },
  {},
);

/** An outcome that is larger is stored as an empty one, so that its request is still recognised. */
export const MAX_OUTCOME_BYTES = 32 * 1024;

export function forgottenResponseError(): TrilogError {
  const reason = "the request has been carried out, but its response was too large to store";
  return new TrilogError("outcome_unknown", `Cannot repeat the response: ${reason}`, {
    retryable: false,
  });
}

/** Returns the id of a request that is sent on behalf of a route. `routeId` may be empty. */
export function innerRequestId(routeId: string, ownId: string): string {
  return `${routeId}/${ownId}`;
}

export function routeIdOf(requestId: string): string {
  return requestId.slice(0, Math.max(0, requestId.indexOf("/")));
}

/**
 * Recognises the ids that gateways derive (`access/delegation.ts`). State machines decide by this, so
 * their form belongs to the feature level.
 */
export function isDerivedRequestId(requestId: string): boolean {
  return requestId.includes(".manager.");
}
