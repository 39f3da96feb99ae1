/** This module runs jobs of the workload `history` again, and judges the entries of the new jobs. */

import type { Prng } from "../../../../../base/prng.ts";
import { formatJobAddress } from "../../../../../protocol/jobs/job_address.ts";
import type { Queue } from "../../../../../client/queues/queue.ts";
import type { HistoryEntry } from "../../../../../protocol/jobs/job_history.ts";
import type { Call } from "../../history.ts";
import type { Message } from "../../messages.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { type OrderPlan, QUEUE } from "./settings.ts";

const ONCE = "A tag adds each job once";
/** The time for which a partition remembers an id, less an allowance for the drift of clocks. */
const UNIQUE_FOR_MS = 3_500_000;

export interface RerunPlan {
  readonly by: "address" | "key" | "done";
  /** Selects the job whose address or key is taken, counted from the newest. */
  readonly number: number;
  readonly tag: string;
}

export function drawRerun(random: Prng): RerunPlan {
  return {
    by: random.pick(["address", "address", "key", "done"]),
    number: random.below(random.pick([1, 6, 100])),
    tag: random.pick(["a", "a", "b"]),
  };
}

export function rerunOrders(
  session: Session,
  queue: Pick<Queue<unknown, unknown>, "rerun">,
  { message, address }: { readonly message: Message; readonly address: string },
  { by, tag }: RerunPlan,
): Promise<Call> {
  return session.call({ kind: "rerun_orders", subject: QUEUE }, async () => {
    if (by === "address") await queue.rerun(address, { tag });
    else await queue.rerun(by === "key" ? { key: message.key ?? "a" } : { state: "done" }, { tag });
  });
}

/** Returns whether an id is one that a rerun of the message may have. */
export function isIdOfRerun(id: string | null, message: Message): boolean {
  const base = /^(.+)~rerun-[ab]$/.exec(id ?? "")?.[1];
  return (message.data as OrderPlan).hasId
    ? base === message.id
    : base?.startsWith(`${QUEUE}/`) === true;
}

export function auditReruns(world: MixWorld, entries: Iterable<HistoryEntry>): void {
  const { clocks, history, judge, messages, operations } = world;
  // A call that has failed may have added a part of its jobs.
  const { startMs } = history.calls.find(({ kind }) => kind === "rerun_orders") ?? {};
  if (startMs === undefined) return;
  for (const message of messages.sentTo(QUEUE)) message.mayRepeat ??= "rerun";
  const excuse = history.excuseForForgottenId(QUEUE, { startMs, effectUntilMs: Infinity });
  const mayHaveExpired = clocks.dateAt(world.nowMs) - clocks.dateAt(0) > UNIQUE_FOR_MS;
  const addresses = new Map<string, string>();
  for (const { summary } of entries) {
    if (!summary.id?.includes("~rerun-")) continue;
    const address = formatJobAddress(summary);
    const first = addresses.getOrInsert(summary.id, address);
    const evidence = () => `${summary.id} is at ${first} and at ${address}`;
    if (first !== address && !mayHaveExpired) judge.requireExcuse(excuse, ONCE, evidence);
  }
  operations.add("reruns", addresses.size);
}
