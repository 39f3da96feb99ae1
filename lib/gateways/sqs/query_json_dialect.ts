/**
 * PURE. This module answers a request of the Query dialect in JSON, as Amazon does if the request
 * has `Accept: application/json`. The document differs from that of the JSON dialect. It has the
 * envelope of the XML, absent members are null, and a map is a list of entries.
 */

import type { HttpResponse } from "../http/message.ts";
import type { Dialect } from "./dialect.ts";
import { messageInQuery, queryDialect } from "./query_dialect.ts";
import { type Shape, SHAPES } from "./shapes.ts";

/** The members that Amazon spells differently in this format. */
const NAMES: Readonly<Record<string, string>> = { Messages: "messages", QueueUrls: "queueUrls" };

export const queryJsonDialect: Dialect = {
  ...queryDialect,

  success(action, output, RequestId) {
    const shape = SHAPES[action].output;
    const result = shape === null ? {} : { [`${action}Result`]: valueOf(shape, output) };
    const response = { ...result, ResponseMetadata: { RequestId } };
    return document(200, { [`${action}Response`]: response }, RequestId);
  },

  failure(error, RequestId) {
    const { code: Code, status, senderFault } = error;
    // Amazon negotiates the format only for a request that names an action.
    if (Code === "UnknownOperationException") return queryDialect.failure(error, RequestId);
    const Message = messageInQuery(error).toWellFormed();
    const Type = senderFault ? "Sender" : "Receiver";
    return document(status, { Error: { Code, Message, Type }, RequestId }, RequestId);
  },
};

function valueOf(shape: Shape, value: unknown): unknown {
  if (value === undefined) return null;
  const fields = value as Readonly<Record<string, unknown>>;
  switch (shape.kind) {
    case "structure":
      return Object.fromEntries(
        shape.members.map(([name, of]) => [NAMES[name] ?? name, valueOf(of, fields[name])]),
      );
    case "list":
      return (value as unknown[]).map((item) => valueOf(shape.item, item));
    case "map":
      return Object.entries(fields)
        .map(([key, item]) => ({ [shape.key]: key, Value: valueOf(shape.value, item) }));
    default:
      return value;
  }
}

function document(status: number, content: object, requestId: string): HttpResponse {
  const headers = { "content-type": "application/json", "x-amzn-requestid": requestId };
  return { status, headers, body: JSON.stringify(content) };
}
