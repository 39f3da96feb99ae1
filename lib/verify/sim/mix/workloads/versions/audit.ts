/** This module compares the messages that the jobs of the workload `versions` have sent with the ledger. */

import type { ExcuseName } from "../../excuses.ts";
import { hits, type Loss } from "../../history.ts";
import { isDeletedByRetention } from "../deleted_jobs.ts";
import { bodyOf } from "../streams/consumers/deliveries.ts";
import { HOLDS, type Life, type VersionLedger } from "./ledger.ts";
import { type Notice, NOTICES, RENEWALS } from "./orders.ts";

const ENDS = "Every job of a workflow ends";
const NO_GAP = "No round of a job is skipped";
const ONCE = "A message at the end is sent exactly once";

/** It must be called when all jobs have ended, and the outbox is empty. */
export async function auditNotices(ledger: VersionLedger): Promise<void> {
  const { world, orders, lives } = ledger;
  const partitions = await world.operator.readTopic(NOTICES, bodyOf);
  const notices = partitions.flatMap(({ values }) => [...values.values()])
    .map((body): Notice => JSON.parse(body));
  for (const life of lives) {
    const own = notices.filter((notice) => notice.life === life.index);
    checkConsistency(ledger, life, own);
    checkCompleteness(ledger, life, own);
  }
  for (const order of orders) {
    if (order.address === undefined || lives.some((life) => life.order === order)) continue;
    if (order.parentCancellations.length > 0 || ledger.sweeps.length > 0) continue;
    const excuse = isDeletedByRetention(world, order) ? "retention" : ledger.excuseOf(order);
    world.judge.requireExcuse(excuse, ENDS, () => `${order.address} has no child`);
  }
}

/** Checks the messages against each other. A backup is one cut, so its restore excuses nothing. */
function checkConsistency(ledger: VersionLedger, life: Life, notices: readonly Notice[]): void {
  const { history, judge, messages } = ledger.world;
  const { address, order: { rounds, addedMs } } = life;
  const isPartial = (loss: Loss) =>
    (hits(loss, RENEWALS) || hits(loss, NOTICES)) && (loss.excuse !== "restore" || !loss.fromMs);
  const require = (holds: boolean, promise: string) => {
    if (holds) return;
    const excuse: ExcuseName | null = history.lossSince(addedMs, isPartial)?.excuse ??
      (messages.mayHaveExpired(NOTICES, addedMs) ? "retention" : null);
    judge.requireExcuse(excuse, promise, () => `${address} has sent ${described(notices)}`);
  };
  for (const [round, { cleanUp }] of rounds.entries()) {
    const [bills, cleanUps] = [runsOf(notices, "bill", round), runsOf(notices, "clean_up", round)];
    const ends = runsOf(notices, round === rounds.length - 1 ? "done" : "renewal", round);
    require(bills.length <= 1 && ends.length <= 1, "No round of a job has its effects twice");
    require(ends.length <= bills.length, NO_GAP);
    require(round === 0 || bills.length <= runsOf(notices, "renewal", round - 1).length, NO_GAP);
    require(cleanUps.join() === (cleanUp === "none" ? "" : bills.join()), ONCE);
    if (cleanUps.length > 0) ledger.count("clean_ups");
  }
}

/** Checks the messages against what the handlers and the callers have been told. */
function checkCompleteness(ledger: VersionLedger, life: Life, notices: readonly Notice[]): void {
  const { judge, messages } = ledger.world;
  const sent = `has sent ${described(notices)}`;
  const mayBeMissing = () => judge.accepts(messages.excuseForGap(NOTICES, life.order.addedMs));
  const isDone = notices.some(({ kind }) => kind === "done");
  ledger.require(life, !(isDone && life.isCancelled), HOLDS, sent);
  const hasEnded = isDone || ledger.cancellationsOf(life).length > 0 || ledger.mayBeLost(life);
  ledger.require(life, hasEnded || mayBeMissing(), ENDS, sent);
  life.rounds.forEach(({ billedBy, endedTooLate }, round) => {
    const isBilled = billedBy === undefined || runsOf(notices, "bill", round).includes(billedBy);
    const isRenewed = runsOf(notices, "renewal", round).length > 0;
    const isComplete = isBilled && (isRenewed || round === life.rounds.length - 1);
    ledger.require(life, isComplete || mayBeMissing(), NO_GAP, sent);
    ledger.require(life, !(isRenewed && endedTooLate), HOLDS, sent);
    if (endedTooLate) ledger.count("endings_after_cancellations");
  });
}

function runsOf(notices: readonly Notice[], kind: Notice["kind"], round: number): number[] {
  return notices.filter((one) => one.kind === kind && one.round === round).map(({ run }) => run);
}

function described(notices: readonly Notice[]): string {
  return notices.map(({ kind, round, run }) => `${kind} ${round} (run ${run})`).join(", ") ||
    "nothing";
}
