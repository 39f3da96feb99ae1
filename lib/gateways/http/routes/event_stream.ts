/** This module holds what every stream of server-sent events needs in order to pass a proxy. */

import type { Clock } from "../../../base/time/clock.ts";

/** Without the second header, nginx holds the events back until its buffer is full. */
export const EVENT_STREAM_HEADERS = {
  "content-type": "text/event-stream",
  "x-accel-buffering": "no",
} as const;

/** An idle stream sends a comment this often, which keeps proxies open and detects a lost client. */
const KEEP_ALIVE_MS = 10_000;

/** Passes on the chunks of a stream, which yields empty chunks while it is idle. */
export async function* keptAlive(
  clock: Clock,
  parts: AsyncIterable<string>,
): AsyncGenerator<string, void, void> {
  let sentMs = clock.monotonicMs();
  for await (const part of parts) {
    if (part === "" && clock.monotonicMs() - sentMs < KEEP_ALIVE_MS) continue;
    yield part || ":\n\n";
    sentMs = clock.monotonicMs();
  }
}
