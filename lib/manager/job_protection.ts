/**
 * The managers refuse a deletion or new partitions that would harm a topic's jobs, if the request
 * asks for that protection. See "Protection of jobs" in `DESIGN.md`.
 */

import { errorReason } from "../base/async/failures.ts";
import { resolvesWithin } from "../base/async/retry.ts";
import { toTrilogError, TrilogError } from "../base/errors.ts";
import { phrase, sentence, type Text } from "../base/text/sentence.ts";
import { hasJobIds, type JobIdAccess } from "../client/jobs/job_ids.ts";
import { countTopicJobs, type JobCount, unfinishedText } from "../client/jobs/topic_jobs.ts";
import { settingsOfWork, workGroups } from "../client/jobs/work_groups.ts";
import {
  compactionOf,
  COORDINATOR_TOPIC,
  holdsIds,
  isUntilDone,
  leavesTimeToRetry,
  type TopicOption,
  type WorkSummary,
} from "../protocol/mod.ts";
import { topicNoun } from "../protocol/nouns.ts";
import { RESPONSE_MARGIN_MS } from "./leadership.ts";
import type { MetadataView } from "./metadata/state.ts";

/** This is shorter than one attempt of a request to the managers. */
const CHECK_MS = 2_000;
const ACCEPT_LOSS = phrase("accept_loss", "add --accept-loss");

/** The checks of one request. `timeoutMs` is the timeout of that request. */
export class JobProtection {
  private readonly options: readonly TopicOption[];

  constructor(
    private readonly client: JobIdAccess,
    private readonly state: MetadataView,
    private readonly topic: string,
    private readonly timeoutMs: number,
  ) {
    this.options = state.topicOptions.get(topic) ?? [];
  }

  /**
   * Throws if the topic has unfinished jobs. While a coordinator is lost or on a full disk, only the
   * topic of a queue is assumed to have some.
   */
  async requireDeletable(hasAllCoordinators: boolean): Promise<void> {
    const action = sentence`delete ${topicNoun(this.topic)}`;
    if (!hasAllCoordinators) {
      if (!isUntilDone(this.options)) return;
      throw uncheckedError(action, "a coordinator is unavailable", false);
    }
    await this.refuseHarm(action, async () => {
      const jobs = await this.countJobs(await this.groups());
      return jobs.unfinished === 0 ? null : `that would destroy ${unfinishedText(jobs)}`;
    });
  }

  /** Throws if it matters that keys and job ids would move to other partitions. */
  requireGrowable(): Promise<void> {
    const action = sentence`add partitions to ${topicNoun(this.topic)}`;
    return this.refuseHarm(action, () => this.harmOfGrowth());
  }

  private async harmOfGrowth(): Promise<string | null> {
    const { client, topic, options } = this;
    if (compactionOf(options) !== null) {
      return "it is compacted, so keys that move to a new partition would keep their old values " +
        "for ever. Copy its messages to a new topic with more partitions";
    }
    const groups = await this.groups();
    const settings = await Promise.all(groups.map(({ group }) => settingsOfWork(client, group)));
    const isOrdered = settings.some((one) => one?.ordered);
    const jobs = isOrdered || holdsIds(options) ? await this.countJobs(groups) : null;
    if (jobs !== null && jobs.unfinished > 0) {
      const harm = isOrdered
        ? `its jobs are ordered, and new ones could overtake ${unfinishedText(jobs)}`
        : `it holds the ids of ${unfinishedText(jobs)}, and each id could then start a second job`;
      return `${harm}. Stop adding jobs and let them finish`;
    }
    if (!await hasJobIds(client, topic)) return null;
    return "it remembers job ids, and each of those could then start a second job. " +
      "Stop adding jobs with ids and wait until the ids have expired";
  }

  private async groups(): Promise<WorkSummary[]> {
    if (!this.state.topics.has(COORDINATOR_TOPIC)) return [];
    return (await workGroups(this.client)).filter(({ topics }) => topics.includes(this.topic));
  }

  private countJobs(groups: readonly WorkSummary[]): Promise<JobCount> {
    const { client, state, topic: name, options } = this;
    const partitions = state.topics.get(name)?.partitions ?? [];
    return countTopicJobs(
      client,
      [{ name, isUntilDone: isUntilDone(options), partitions }],
      groups,
    );
  }

  private async refuseHarm(action: Text, findHarm: () => Promise<string | null>): Promise<void> {
    const { client: { clock }, timeoutMs } = this;
    const finding = findHarm().catch(toTrilogError);
    const waitMs = Math.max(1, Math.min(CHECK_MS, timeoutMs - RESPONSE_MARGIN_MS));
    const retryable = leavesTimeToRetry(timeoutMs);
    if (!await resolvesWithin(clock, waitMs, finding)) {
      throw uncheckedError(action, "the brokers did not answer in time", retryable);
    }
    const harm = await finding;
    if (harm === null) return;
    if (harm instanceof TrilogError) throw uncheckedError(action, errorReason(harm), retryable);
    const message = sentence`Cannot ${action}: ${harm}. To proceed anyway, ${ACCEPT_LOSS}`;
    throw new TrilogError("invalid_argument", message);
  }
}

function uncheckedError(action: Text, cause: Text, retryable: boolean): TrilogError {
  const advice = sentence`Try again, or ${ACCEPT_LOSS} to skip the check`;
  const message = sentence`Cannot ${action}: its jobs could not be checked (${cause}). ${advice}`;
  return new TrilogError("unavailable", message, { retryable });
}
