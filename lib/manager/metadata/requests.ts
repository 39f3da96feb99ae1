/**
 * MACHINE. This module deduplicates requests, so that a retried command takes effect exactly once.
 * The result of a successful command with a request id is stored, and a retry gets that result. A
 * refusal is evaluated again, unless `stored_refusals.ts` has kept it.
 *
 * A client stops retrying after seconds, but a copy of its request can wait for hours in a paused
 * manager. The newest results are therefore kept regardless of their age.
 */

import * as t from "../../base/encoding/codec.ts";
import { levelOf } from "../../base/levels.ts";
import { KEPT_REQUESTS_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { RecentRequests } from "../../base/collections/recent_requests.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { refusal } from "../../base/refusals/refusal.ts";

export const storedRequest = t.record({
  requestId: t.text,
  command: t.token,
  answer: t.binary,
  /**
   * The timestamp of the log entry in milliseconds since 1970, or 0 if the snapshot predates this
   * field.
   */
  timeMs: t.whole,
});
export type StoredRequest = t.Decoded<typeof storedRequest>;

export class RequestResults extends RecentRequests<string, StoredRequest> {
  constructor() {
    super(limits.rememberedRequests);
  }

  /**
   * Returns the stored result of a request, or calls `run` and stores its result. A request without
   * an id is always run. Throws `invalid_argument` if the id was used for another command. Throws
   * `overloaded` if the table is full of requests that are too recent to evict; the message states
   * the number of those requests.
   */
  once(
    requestId: string,
    command: string,
    context: ApplyContext,
    run: () => Uint8Array,
  ): Uint8Array {
    const { timeMs } = context;
    if (requestId === "") return run();
    const earlier = this.get(requestId);
    if (earlier?.command === command) return earlier.answer;
    if (earlier !== undefined) {
      throw refusal("request_id_reused", { command, requestId, earlier: earlier.command });
    }
    if (!this.hasCapacity(timeMs)) {
      throw refusal("too_many_requests", {
        max: limits.rememberedRequests,
        seconds: limits.minRequestMemoryMs / 1_000,
      });
    }
    const response = run();
    const keptCount = levelOf(context) >= KEPT_REQUESTS_LEVEL ? limits.keptRequests : 0;
    this.remember(requestId, { requestId, command, answer: response, timeMs }, keptCount);
    return response;
  }

  /** Returns the requests in log order, which is also the order of eviction. */
  stored(): StoredRequest[] {
    return Array.from(this.entries(), ([, request]) => request);
  }

  load(stored: readonly StoredRequest[]): void {
    for (const request of stored) {
      // The decoded result is copied, because it is a view that would keep the whole snapshot in
      // memory.
      this.restore(request.requestId, { ...request, answer: request.answer.slice() });
    }
  }
}
