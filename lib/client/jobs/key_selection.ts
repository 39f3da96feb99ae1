/**
 * This module pages through the jobs of a group that have a key, and says what it has left out.
 * Without a key, it pages through a backlog that the group is still scanning.
 */

import { counted } from "../../base/text/units.ts";
import { joined, type Sentence, sentence } from "../../base/text/sentence.ts";
import { THIS_GROUP } from "../../protocol/nouns.ts";
import {
  type ExpectedJobs,
  type JobPosition,
  type JobQuery,
  type KeyCursor,
  type KeyPage,
  type KeyQuery,
  type ListedJob,
  listJobsByKeyMethod,
  MAX_CHANGED_JOBS,
  type Method,
  selectJobsByKeyMethod,
} from "../../protocol/mod.ts";
import type { GroupCalls } from "./group_calls.ts";

/** A list ends with a short page after this time, so that an HTTP request gets its response. */
const MAX_LIST_MS = 30_000;

export const UNSCANNED_REASON: Sentence = joined([
  sentence`the ${THIS_GROUP} cannot read all its jobs at present,`,
  "because a partition is unavailable or the backlog is too large.",
  "Try again later, or see trilog explain",
], " ");

/** The conditions of one call with a filter. */
export class KeySelection {
  /** Whether jobs were skipped because the group cannot scan them at present. */
  isIncomplete = false;
  private unreadable = 0;

  constructor(
    private readonly access: GroupCalls,
    private readonly key: Uint8Array | null,
    private readonly query: Omit<JobQuery, "after">,
  ) {}

  /** Returns a page of jobs, and the position after which the next one starts. */
  async list(
    after: JobPosition | null,
    limit: number,
  ): Promise<{ jobs: ListedJob[]; next: JobPosition | null }> {
    const { clock } = this.access.client;
    const endMs = clock.monotonicMs() + MAX_LIST_MS;
    const jobs: ListedJob[] = [];
    let cursor: KeyCursor | null = after &&
      { topic: after.topic, partition: after.partition, from: after.offset + 1, end: null };
    for (;;) {
      // One more job than the page holds shows that another page follows.
      const page = await this.page(listJobsByKeyMethod, cursor, limit + 1 - jobs.length);
      jobs.push(...page.jobs);
      if (jobs.length > limit) return { jobs: jobs.slice(0, limit), next: jobs[limit - 1] };
      cursor = page.next;
      if (cursor === null) return { jobs, next: null };
      if (cursor.from === 0 || clock.monotonicMs() < endMs) continue;
      return { jobs, next: { ...cursor, offset: cursor.from - 1 } };
    }
  }

  /** Yields all jobs, at most `limit` at a time. */
  listedPages(limit: number): AsyncGenerator<readonly ListedJob[]> {
    return this.pages(listJobsByKeyMethod, limit, false);
  }

  /** Yields all jobs for a bulk action. See `KeyQuery` for `withoutErrors`. */
  selectedPages(withoutErrors: boolean): AsyncGenerator<readonly ExpectedJobs[]> {
    return this.pages(selectJobsByKeyMethod, MAX_CHANGED_JOBS, withoutErrors);
  }

  /** Describes the jobs whose keys are unknown. `verb` says what was done with the others. */
  warnings(verb: string): string[] {
    const { unreadable } = this;
    if (unreadable === 0) return [];
    const [were, messages] = unreadable === 1
      ? ["was", "its message is"]
      : ["were", "their messages are"];
    return [
      `${counted(unreadable, "job")} may have this key but ${were} not ${verb}, because ` +
      `${messages} deleted`,
    ];
  }

  private async *pages<Job>(
    method: Method<KeyQuery, KeyPage<Job>>,
    limit: number,
    withoutErrors: boolean,
  ): AsyncGenerator<readonly Job[]> {
    let cursor: KeyCursor | null = null;
    do {
      const page: KeyPage<Job> = await this.page(method, cursor, limit, withoutErrors);
      yield page.jobs;
      cursor = page.next;
    } while (cursor !== null);
  }

  private async page<Job>(
    method: Method<KeyQuery, KeyPage<Job>>,
    cursor: KeyCursor | null,
    limit: number,
    withoutErrors = false,
  ): Promise<KeyPage<Job>> {
    const { access, key, query } = this;
    const page = await access.call(method, { ...query, key, withoutErrors, cursor, limit });
    this.isIncomplete ||= page.unscanned > 0;
    this.unreadable += page.unreadable;
    return page;
  }
}
