/** PURE. This module defines what the two wire formats of SQS have in common. */

import { textOf } from "../../base/encoding/bytes.ts";
import type { HttpRequest, HttpResponse } from "../http/message.ts";
import { SqsError } from "./errors.ts";
import { type ActionName, SHAPES } from "./shapes.ts";

export interface Call {
  readonly action: ActionName;
  /**
   * Returns the checked input. This is a separate step so that the action is already known, and can
   * be named in the metrics, when the input turns out to be invalid.
   */
  input(): unknown;
}

export interface Dialect {
  readonly name: "json" | "query";
  /**
   * Parses a request. A Query request may name its queue by being sent to the queue's URL, which is
   * `origin` followed by the path of the request.
   */
  read(request: HttpRequest, origin: string): Call;
  success(action: ActionName, output: unknown, requestId: string): HttpResponse;
  failure(error: SqsError, requestId: string): HttpResponse;
}

export function actionNamed(name: string): ActionName {
  if (Object.hasOwn(SHAPES, name)) return name as ActionName;
  throw invalidActionError(name);
}

export function invalidActionError(name: string): SqsError {
  const message = `The action ${name.slice(0, 80)} is not valid for this endpoint.`;
  return new SqsError("InvalidAction", message);
}

/** Decodes a body strictly, because a replacement character would silently change a message. */
export function bodyText({ body }: HttpRequest): string {
  try {
    return textOf(body);
  } catch {
    throw new SqsError("MalformedInput", "Cannot read request: its body is not UTF-8");
  }
}
