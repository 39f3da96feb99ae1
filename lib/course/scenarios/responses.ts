/**
 * This module checks what a `handle` method returns. An unchecked response would fail only in the
 * code that receives it, far from the mistake.
 */

import { inspect } from "node:util";

/** The part of an implementation to which a `handle` method belongs. */
export type Responder = "raft" | "keyValue";

const MAX_VALUE_CHARACTERS = 100;

export class InvalidResponse extends TypeError {
  constructor(readonly responder: Responder, response: unknown) {
    const text = inspect(response, { depth: 0, breakLength: Infinity, compact: true });
    const ellipsis = text.length > MAX_VALUE_CHARACTERS ? "..." : "";
    const value = text.slice(0, MAX_VALUE_CHARACTERS) + ellipsis;
    super(`handle returned ${value}, but must return a Uint8Array`);
    // `handle` has already returned, so the stack trace would show only the sender of the request.
    this.stack = `${this.name}: ${this.message}`;
  }
}

/** Passes on a response, or fails with {@link InvalidResponse} if it does not consist of bytes. */
export function checkedResponse(
  responder: Responder,
  response: Uint8Array | Promise<Uint8Array>,
): Uint8Array | Promise<Uint8Array> {
  if (response instanceof Promise) {
    return response.then((value) => checkedResponse(responder, value));
  }
  // The network treats null as a lost response, which every caller must expect.
  if (response instanceof Uint8Array || response === null) return response;
  throw new InvalidResponse(responder, response);
}
