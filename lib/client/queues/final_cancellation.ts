/**
 * Removing a group's state sends no clean-up messages and no outcomes, so the jobs that owe one are
 * cancelled before their queue or subscription is deleted. See "Deleting a queue" in `../DESIGN.md`.
 */

import { errorReason } from "../../base/async/failures.ts";
import { unwrapDiskFull } from "../../base/async/retry.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { formatDuration } from "../../base/text/units.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { changeJobsMethod, type JobQuery, selectJobsMethod } from "../../protocol/mod.ts";
import { callCoordinatorOf, type CoordinatorAccess } from "../connection/coordinators.ts";
import { deadLetterLagOf } from "../jobs/dead_letters.ts";
import { readVersions } from "../jobs/version_summary.ts";
import type { FoundWorkGroup } from "../jobs/work_group_lookup.ts";

export type CancellationAccess = Pick<CoordinatorAccess, "partitionRequest"> & {
  readonly clock: Clock;
};

/** A deletion must end even if the backlog is huge or producers keep adding to it. */
const TIME_LIMIT_MS = 10_000;
/** Handlers have this long to end, before their jobs are cancelled by force. */
const GRACE_MS = TIME_LIMIT_MS / 2;
const REQUEST_TIMEOUT_MS = 3_000;
const RETRY_DELAY_MS = 100;
const ALL_JOBS: JobQuery = { state: null, topic: null, error: null, stack: null, after: null };

/**
 * Cancels the jobs, and returns the result of `remove`. It warns if some jobs that may owe a message
 * were left. Once a job may have been cancelled, a refusal no longer means that nothing has changed.
 */
export async function cancelAndDelete(
  client: CancellationAccess,
  group: FoundWorkGroup,
  warn: (warning: string) => void,
  remove: () => Promise<boolean>,
): Promise<boolean> {
  let mayHaveCancelled = false;
  try {
    const onCancel = () => mayHaveCancelled = true;
    const reason = group.settings.steps ? await cancelInTime(client, group, onCancel) : null;
    const existed = await remove();
    if (reason === null) return existed;
    warn(
      `Some jobs of ${group.name} were deleted without being cancelled, so their clean-up ` +
        `messages and outcomes were not sent: ${reason}`,
    );
    return existed;
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (!mayHaveCancelled || error.outcomeUnknown) throw thrown;
    const reason = sentence`its jobs may have been cancelled. Delete it again. ${
      sentenceOf(error)
    }`;
    const message = sentence`Cannot finish the deletion of ${group.name}: ${reason}`;
    throw new TrilogError("outcome_unknown", message, { cause: thrown });
  }
}

/** Returns why it has given up, or null. */
async function cancelInTime(
  client: CancellationAccess,
  group: FoundWorkGroup,
  onCancel: () => void,
): Promise<string | null> {
  const { clock } = client;
  const endMs = clock.monotonicMs() + TIME_LIMIT_MS;
  const isForced = () => clock.monotonicMs() >= endMs - TIME_LIMIT_MS + GRACE_MS;
  const queries = queriesOf(group);
  let reason = `cancelling them took longer than ${formatDuration(TIME_LIMIT_MS)}`;
  while (queries.length > 0) {
    try {
      if (!await mayOweMessages(client, group)) return null;
      if (clock.monotonicMs() >= endMs) return reason;
      // A cancelled dead job would lose its dead letter, which the deletion itself refuses to do.
      const [letters] = group.settings.deadLetters === null
        ? []
        : await deadLetterLagOf(client, group.name, REQUEST_TIMEOUT_MS);
      if (letters?.reason) return `its dead letters could not be copied (${letters.reason})`;
      if (letters !== undefined) await sleep(clock, RETRY_DELAY_MS);
      else if (await cancelPage(client, group.name, queries[0], isForced(), onCancel)) {
        queries.push(queries.shift()!);
      } else queries.shift();
    } catch (thrown) {
      const error = unwrapDiskFull(toTrilogError(thrown));
      if (error.code === "no_such_group") return null;
      reason = String(errorReason(error));
      // Deleting the queue may be the only way to free space.
      if (error.code === "disk_full") return reason;
      if (!["unavailable", "outcome_unknown"].includes(error.code)) throw thrown;
      if (clock.monotonicMs() >= endMs) return reason;
      await sleep(clock, RETRY_DELAY_MS);
    }
  }
  return null;
}

/**
 * The queries take turns, so that no backlog hides the jobs that have begun. Those are suspended,
 * dead, or among the oldest of their partition.
 */
function queriesOf({ lanes }: FoundWorkGroup): JobQuery[] {
  const fromPartition = ({ topic, partition }: typeof lanes[number]): JobQuery => ({
    ...ALL_JOBS,
    after: partition === 0
      ? null
      : { topic, partition: partition - 1, offset: Number.MAX_SAFE_INTEGER },
  });
  return [
    { ...ALL_JOBS, state: "suspended" },
    { ...ALL_JOBS, state: "dead" },
    ...lanes.map(fromPartition),
  ];
}

/** Without a topic of outcomes, only a job that has begun its steps can owe a message. */
async function mayOweMessages(
  client: CancellationAccess,
  { name, settings }: FoundWorkGroup,
): Promise<boolean> {
  return settings.outcomes !== null || (await readVersions(client, name)).versions.length > 0;
}

/** Cancels the first jobs that match a query, and returns whether there may be more. */
async function cancelPage(
  client: CancellationAccess,
  group: string,
  query: JobQuery,
  force: boolean,
  onCancel: () => void,
): Promise<boolean> {
  const { jobs, isIncomplete } = await callCoordinatorOf(client, group, selectJobsMethod, {
    group,
    ...query,
  }, REQUEST_TIMEOUT_MS);
  if (jobs.length === 0) {
    if (isIncomplete) await sleep(client.clock, RETRY_DELAY_MS);
    return isIncomplete;
  }
  const options = { skipsOriginals: false, skipsReported: false, force };
  const request = { group, action: "cancel", jobs, ...options } as const;
  onCancel();
  const { changed, cancelling } = await callCoordinatorOf(
    client,
    group,
    changeJobsMethod,
    request,
    REQUEST_TIMEOUT_MS,
  );
  if (changed === cancelling) await sleep(client.clock, RETRY_DELAY_MS);
  return true;
}
