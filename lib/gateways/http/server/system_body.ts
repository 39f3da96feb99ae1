/** This module reads the body of an HTTP request within its limits, or discards a refused one. */

import type { IncomingMessage } from "node:http";
import { concatBytes } from "../../../base/encoding/bytes.ts";
import { afterAbout, type Clock } from "../../../base/time/clock.ts";
import { type ErrorCode, TrilogError } from "../../../base/errors.ts";
import { unreadableRequestError } from "../message.ts";

/**
 * The maximum number of chunks in one body. Each chunk costs time, and `CHUNK_OVERHEAD_BYTES` of memory in
 * addition to its content.
 */
export const MAX_BODY_CHUNKS = 32 * 1024;
const CHUNK_OVERHEAD_BYTES = 200;

/** A refused body is read and discarded for at most this time, and up to this size. */
const DISCARD_MS = 2_000;
const DISCARD_BYTES = 64 * 1024 * 1024;

/** A body is late if less than this arrives within `arrivalMs`. A trickle cannot hold memory for ever. */
const MIN_PROGRESS_BYTES = 32 * 1024;

export const LATE_REQUEST_REASON = "it did not arrive in time";

/** The refusal of a body that arrives too slowly, which has a status of its own. */
export class LateBodyError extends TrilogError {
  constructor() {
    const { code, message } = unreadableRequestError(LATE_REQUEST_REASON);
    super(code, message);
  }
}

export interface BodyLimits {
  readonly clock: Clock;
  readonly maxBytes: number;
  /** The time for each `MIN_PROGRESS_BYTES` of the body to arrive. It begins when the server starts to read. */
  readonly arrivalMs: number;
  /** Reserves memory, and returns whether the limit allows it. A refusal frees all of the body's. */
  readonly reserve: (bytes: number) => boolean;
  /** Returns whether a body that is moving may take longer than `arrivalMs`. It is asked once. */
  readonly admitSlow: () => boolean;
}

/**
 * Reads a request body. Rejects if it is too large, late or incomplete, and leaves the rest unread.
 * It uses events because ending an iteration would close the connection before the response is sent.
 */
export function bodyOf(
  request: IncomingMessage,
  { clock, maxBytes, arrivalMs, reserve, admitSlow }: BodyLimits,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  return new Promise((resolve, reject) => {
    const declaredBytes = Number(request.headers["content-length"] ?? 0);
    let checkedSize = 0;
    const check = () => {
      if (size - checkedSize < MIN_PROGRESS_BYTES) return stop(new LateBodyError());
      if (checkedSize === 0 && !admitSlow()) {
        return fail("the server has too little memory for more slow requests", "overloaded");
      }
      checkedSize = size;
      timer = afterAbout(clock, arrivalMs, check);
    };
    let timer = declaredBytes > 0 || "transfer-encoding" in request.headers
      ? afterAbout(clock, arrivalMs, check)
      : null;
    const stop = (error: TrilogError) => {
      timer?.cancel();
      request.off("data", onData).pause();
      chunks.length = 0;
      reject(error);
    };
    const fail = (reason: string, code?: ErrorCode) => stop(unreadableRequestError(reason, code));
    const tooLarge = () =>
      fail(`its body exceeds the limit of ${maxBytes} bytes`, "message_too_large");
    const onData = (chunk: Uint8Array) => {
      size += chunk.length;
      if (size > maxBytes) return tooLarge();
      if (chunks.length === MAX_BODY_CHUNKS) {
        return fail(`its body comes in more than ${MAX_BODY_CHUNKS} pieces`);
      }
      if (reserve(CHUNK_OVERHEAD_BYTES + chunk.length)) chunks.push(chunk);
      else fail("the server is receiving too many other requests", "overloaded");
    };
    if (declaredBytes > maxBytes) return tooLarge();
    if (request.destroyed) return fail("the connection has closed", "cancelled");
    const onAborted = () =>
      fail("the connection closed before the request was complete", "cancelled");
    const onEnd = () => {
      timer?.cancel();
      // The runtime may keep a request while its connection is idle, and these would keep its body.
      request.off("data", onData).off("end", onEnd).off("close", onAborted);
      request.on("error", ignore).off("error", onAborted);
      resolve(chunks.length === 1 ? chunks[0] : concatBytes(chunks));
      chunks.length = 0;
    };
    request.on("data", onData).on("end", onEnd).on("error", onAborted).on("close", onAborted);
  });
}

function ignore(): void {}

/**
 * Discards the rest of a refused body, and resolves when its connection may be closed. Many clients
 * read the response only after they have sent everything, and closing a connection with unread input
 * resets it, which would destroy the refusal (RFC 9112, section 9.6).
 */
export function discardBody(request: IncomingMessage, clock: Clock): Promise<void> {
  if (request.complete || request.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    let size = 0;
    const finish = () => {
      timer.cancel();
      request.pause();
      resolve();
    };
    const timer = clock.after(DISCARD_MS, finish);
    request.on("data", ({ length }: Uint8Array) => (size += length) > DISCARD_BYTES && finish());
    request.on("end", finish).on("error", finish).on("close", finish).resume();
  });
}
