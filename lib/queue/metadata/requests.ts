/**
 * MACHINE. Exactly-once for operators and scripts: a command that carries a request id and succeeds
 * leaves its answer behind, and the same request again gets that answer. A refusal changed nothing
 * and is not kept: the repeat is judged again.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { RecentRequests } from "../../base/recent_requests.ts";

export const storedRequest = t.record({
  requestId: t.text,
  command: t.token,
  answer: t.binary,
  /** Stamp of its entry, milliseconds since 1970; 0 where the stored state has none. */
  timeMs: t.whole,
});
export type StoredRequest = t.Decoded<typeof storedRequest>;

export class AnsweredRequests extends RecentRequests<string, StoredRequest> {
  constructor() {
    super(limits.requestAnswers);
  }

  /**
   * The answer to a request, which `run` makes unless there is one already. Without an id there is
   * nothing to remember. Throws where another command has the id, and `overloaded` without room.
   */
  once(requestId: string, command: string, timeMs: number, run: () => Uint8Array): Uint8Array {
    if (requestId === "") return run();
    const first = this.get(requestId);
    if (first?.command === command) return first.answer;
    if (first !== undefined) {
      const state = `request ${requestId} was used for ${first.command}`;
      throw new TrilogError("invalid_argument", `Cannot apply ${command}: ${state}`);
    }
    if (!this.hasRoom(timeMs)) {
      const state = `${limits.requestAnswers} were taken within ` +
        `${limits.requestLeastMemoryMs / 1_000} seconds and must be remembered`;
      throw new TrilogError("overloaded", `Cannot apply request: ${state}`);
    }
    const answer = run();
    this.remember(requestId, { requestId, command, answer, timeMs });
    return answer;
  }

  /** In log order, since the oldest is dropped first. */
  stored(): StoredRequest[] {
    return Array.from(this.entries(), ([, request]) => request);
  }

  load(stored: readonly StoredRequest[]): void {
    for (const request of stored) {
      // The decoded answer is a view into the whole snapshot, which must not be kept alive by it.
      this.restore(request.requestId, { ...request, answer: request.answer.slice() });
    }
  }
}
