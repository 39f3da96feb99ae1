/** This module has the ways to add a job, and lets a test interfere with their requests. */

import { withTimeout } from "../../lib/base/async/retry.ts";
import { TrilogError } from "../../lib/client/mod.ts";

export const errorOf = (code) => new TrilogError(code, "Cannot produce: a test says so");
export const outcomeOf = (call) => call.then(() => "added", ({ code }) => code);
export const WAYS = {
  "without ids": (queue, data, _id, options?) => queue.add(data, options),
  "with ids": (queue, data, id, options?) => queue.add(data, { id, ...options }),
  "with addMany": (queue, data, _id, options?) => queue.addMany([{ data }], options),
};

/** Passes each attempt to append through `link`, which may deliver it after its timeout. */
export function intercept(client, link): void {
  const askLeader = Object.getPrototypeOf(client).askLeader.bind(client);
  client.askLeader = (route, method, request, timeoutMs, attempt) => {
    if (!("batch" in request)) return askLeader(route, method, request, timeoutMs, attempt);
    const copy = structuredClone(request);
    const bytes = [copy, ...copy.following ?? []].reduce((sum, one) => sum + one.batch.length, 0);
    const sent = link(() => askLeader(route, method, copy, 3_000, attempt), bytes, route, attempt);
    return withTimeout(client.clock, timeoutMs, sent, () => errorOf("deadline_exceeded"));
  };
}
