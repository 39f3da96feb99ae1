/** PURE. This module turns the value that a handler throws into the error of a failed attempt. */

import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import { isError, TrilogError } from "../../base/errors.ts";

/** A handler throws this error to reject its job, which then becomes dead without any retry. */
export class PermanentError extends Error {
  /** The name that `toString` prints. */
  override name: string = "PermanentError";
}

const repairable = new WeakSet<object>();

/** Marks an error that makes a job dead, but that a deployment and a retry may still repair. */
export function awaitingRepair<Marked extends Error>(error: Marked): Marked {
  repairable.add(error);
  return error;
}

/** Whether the parent of a job that has died of this error goes on waiting for it. */
export function awaitsRepair(error: unknown): boolean {
  return repairable.has(error as object);
}

/** A handler has gone on without calling something that its job has stored. */
export class MismatchError extends TrilogError {
  constructor(reason: string) {
    super("invalid_argument", `Cannot continue the job: ${reason}`);
  }
}

/** The error of a failed attempt, in the form in which a worker reports it. */
export interface ReportedError {
  readonly message: string;
  readonly stack: string | null;
}

/** A coordinator stores this much of an error's message and stack together. */
const MAX_ERROR_BYTES = 2_048;
/** The message is truncated to this size, so that it leaves room for the stack. */
const MAX_MESSAGE_BYTES = 1_024;
/** The maximum number of an error's causes to report. It also ends a cyclic chain of causes. */
const MAX_CAUSES = 4;

/** Describes any thrown value within the size that a coordinator stores. It never throws. */
export function reportedErrorOf(thrown: unknown): ReportedError {
  try {
    const message = firstBytes(messageOf(thrown), MAX_MESSAGE_BYTES);
    const stack = stackOf(thrown);
    const remainingBytes = MAX_ERROR_BYTES - utf8(message).length;
    return { message, stack: stack === null ? null : firstBytes(stack, remainingBytes) };
  } catch {
    return { message: "The handler threw a value that cannot be converted to text", stack: null };
  }
}

/** Returns a thrown value as an `Error`, so that a callback can rely on its message. */
export function asError(thrown: unknown): Error {
  if (isError(thrown)) return thrown;
  return new Error(reportedErrorOf(thrown).message, { cause: thrown });
}

function messageOf(thrown: unknown, depth = 0): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  const { message } = thrown as { message?: unknown };
  if (typeof message === "string" && message !== "") return message;
  if (!isError(thrown)) return JSON.stringify(thrown);
  // Node.js reports a refused connection to a host with several addresses as an `AggregateError`
  // without a message.
  const parts = depth === 0 && thrown instanceof AggregateError ? thrown.errors : [];
  const messages = parts.slice(0, MAX_CAUSES).map((part) => messageOf(part, depth + 1));
  return messages.length === 0 ? String(thrown.name) : `${thrown.name}: ${messages.join("; ")}`;
}

/** Returns the stack and the causes, because an error such as "fetch failed" says little alone. */
function stackOf(thrown: unknown): string | null {
  const { stack, cause } = (thrown ?? {}) as { stack?: unknown; cause?: unknown };
  if (typeof stack !== "string") return null;
  const lines = [stack];
  for (let next = cause; next != null && lines.length <= MAX_CAUSES;) {
    lines.push(`Caused by: ${messageOf(next)}`);
    next = (next as { cause?: unknown }).cause;
  }
  return lines.join("\n");
}

/** Returns the longest well-formed prefix of `text` that has at most `maxBytes` in UTF-8. */
function firstBytes(text: string, maxBytes: number): string {
  const bytes = utf8(text.slice(0, maxBytes));
  let end = Math.min(maxBytes, bytes.length);
  while (end < bytes.length && (bytes[end] & 0xc0) === 0x80) end -= 1;
  return displayText(bytes.subarray(0, end));
}

/** The error for a job whose worker has stopped before the cluster confirmed the outcome. */
export class UnreportedOutcomeError extends TrilogError {
  constructor(address: string) {
    const reason =
      "its worker has stopped while the cluster was unavailable. The job may run again";
    super("outcome_unknown", `Cannot report the outcome of job ${address}: ${reason}`);
  }
}

/** Returns the warning for a job whose outcome was not confirmed before its client was closed. */
export function closedBeforeReportWarning(address: string): string {
  return `Cannot confirm the outcome of job ${address}: its client was closed. If the report has not ` +
    "reached the server, the job runs again. Await worker.stop() before you call client.close()";
}
