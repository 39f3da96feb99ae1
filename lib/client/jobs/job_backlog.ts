/** This module limits the memory of the jobs that a client has accepted and not yet stored. */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";

const MAX_TOPIC_MIB = 256;
const MAX_TOPIC_BYTES = MAX_TOPIC_MIB * 1024 * 1024;
/** The memory of a waiting call, in addition to its job. */
const CALL_BYTES = 2048;

/** Each topic has its own limit, so that an unavailable queue does not stop the others. */
export class JobBacklog {
  private readonly topics = new Map<string, { bytes: number; isFull: boolean }>();

  constructor(private readonly clock: Clock) {}

  /** Counts a call until the result is called, or throws `overloaded`. */
  reserve(topic: string, jobBytes: number): () => void {
    const backlog = this.topics.get(topic) ?? { bytes: 0, isFull: false };
    if (backlog.isFull) {
      const reason =
        `${MAX_TOPIC_MIB} MiB of this client's earlier jobs are waiting to be stored. ` +
        "Await those calls, and try again";
      throw new TrilogError("overloaded", `Cannot add jobs to ${topic}: ${reason}`);
    }
    if (backlog.bytes === 0) this.topics.set(topic, backlog);
    const bytes = jobBytes + CALL_BYTES;
    backlog.bytes += bytes;
    // The calls of one `Promise.all` are in memory already, so refusing some would save nothing.
    if (backlog.bytes >= MAX_TOPIC_BYTES && backlog.bytes - bytes < MAX_TOPIC_BYTES) {
      this.clock.nextTurn(() => backlog.isFull = backlog.bytes >= MAX_TOPIC_BYTES);
    }
    return () => {
      backlog.bytes -= bytes;
      backlog.isFull &&= backlog.bytes >= MAX_TOPIC_BYTES;
      if (backlog.bytes === 0) this.topics.delete(topic);
    };
  }
}
