/** PURE. This module builds the response to a request that carries one item or a batch of them. */

import { isTemporary, TrilogError } from "../../../base/errors.ts";
import { causeField, failure, type HttpResponse, type JsonFields, success } from "../message.ts";

/** The fields of an item that has succeeded, or the reason why it has failed. */
export type ItemResult = JsonFields | TrilogError;

/** Returns the response to a request that has one item instead of a batch. */
export function singleResponse(result: ItemResult, common: JsonFields = {}): HttpResponse {
  if (result instanceof TrilogError) throw result;
  return success({ ...result, ...common });
}

/**
 * Returns a response with one result for each item. It is a failure if any item has failed, so that
 * a client that checks only the status does not overlook a failed item. `labels` identify the
 * items.
 */
export function batchResponse(
  items: readonly ItemResult[],
  labels: readonly JsonFields[] = [],
  common: JsonFields = {},
): HttpResponse {
  const results = items.map((item, index) => ({
    ...labels[index],
    ...item instanceof TrilogError
      ? { status: "failure", code: item.code, message: item.message, ...causeField(item) }
      : { status: "success", ...item },
  }));
  const errors = items.filter((item) => item instanceof TrilogError);
  if (errors.length === 0) return success({ ...common, results });
  // A temporary failure decides the status, because the client must then repeat the request.
  // The code must not say that the failed items had no effect if one of them may have had one.
  const temporary = errors.filter(isTemporary);
  const unknown = temporary.find(({ outcomeUnknown }) => outcomeUnknown);
  return failure(unknown ?? temporary[0] ?? errors[0], { ...common, results });
}
