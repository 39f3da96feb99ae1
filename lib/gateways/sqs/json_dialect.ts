/** PURE. This module reads and writes Amazon's JSON protocol, which current SDKs use. */

import { limits } from "../../base/limits.ts";
import { exceedsJsonLimits } from "../../base/encoding/json.ts";
import type { HttpRequest } from "../http/message.ts";
import { actionNamed, bodyText, type Dialect, invalidActionError } from "./dialect.ts";
import { SqsError, type SqsException } from "./errors.ts";
import { checked } from "./input.ts";
import { SHAPES } from "./shapes.ts";

const TARGET_PREFIX = "AmazonSQS.";
const CONTENT_TYPE = "application/x-amz-json-1.0";

/** Amazon sends the text of these errors as `message`, and that of all others as `Message`. */
const LOWER_CASE_MESSAGE: ReadonlySet<SqsException> = new Set([
  "InvalidAttributeName",
  "InvalidAttributeValue",
  "ResourceNotFoundException",
]);

export const jsonDialect: Dialect = {
  name: "json",

  read(request) {
    const target = request.headers["x-amz-target"] ?? "";
    if (!target.startsWith(TARGET_PREFIX)) throw invalidActionError(target);
    const action = actionNamed(target.slice(TARGET_PREFIX.length));
    return { action, input: () => checked(SHAPES[action].input, parsedBody(request), "body") };
  },

  success(_, output, requestId) {
    const headers = { "content-type": CONTENT_TYPE, "x-amzn-requestid": requestId };
    return { status: 200, headers, body: JSON.stringify(output ?? {}) };
  },

  failure({ exception, code, status, message, senderFault }, requestId) {
    const headers = {
      "content-type": CONTENT_TYPE,
      "x-amzn-requestid": requestId,
      // SDKs report this code, so that programs written for the Query dialect keep working.
      "x-amzn-query-error": `${code};${senderFault ? "Sender" : "Receiver"}`,
    };
    const key = LOWER_CASE_MESSAGE.has(exception) ? "message" : "Message";
    const fields = { __type: `com.amazonaws.sqs#${exception}`, [key]: message.toWellFormed() };
    return { status, headers, body: JSON.stringify(fields) };
  },
};

function parsedBody(request: HttpRequest): unknown {
  if (request.body.length === 0) return {};
  if (exceedsJsonLimits(request.body, limits.httpJsonValues)) {
    const reason = `its body has too many values; the limit is ${limits.httpJsonValues}`;
    throw new SqsError("MalformedInput", `Cannot read request: ${reason}`);
  }
  const text = bodyText(request);
  try {
    return JSON.parse(text);
  } catch {
    throw new SqsError("MalformedInput", "Cannot read request: its body is not JSON");
  }
}
