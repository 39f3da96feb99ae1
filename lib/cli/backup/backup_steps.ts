/**
 * This module reads the groups with steps and the outboxes for a backup. Each coordinator takes a view
 * of them while all outboxes are paused, and the views are read after the cut.
 */

import { TrilogError } from "../../base/errors.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  type LeaseTerms,
  type Method,
  type PartitionCut,
  pauseOutboxMethod,
  readStepsViewMethod,
  resumeOutboxMethod,
  type StepsPage,
  type TopicMetadata,
  type ViewPage,
  viewStepsMethod,
} from "../../protocol/mod.ts";
import { CONCURRENT_GROUPS, type PagedWork, withErrorsAndResults } from "./backup_jobs.ts";
import type { BackupContext, SavedValue } from "./backup_source.ts";
import { type CoordinatorView, pagesOfViews } from "./backup_step_pages.ts";
import { valuesIn } from "./backup_values.ts";
import { mapConcurrently } from "./concurrency.ts";

const REQUEST_MS = 30_000;
const COORDINATORS = Array.from({ length: COORDINATOR_PARTITIONS }, (_, at) => at);

export interface SavedSteps {
  readonly groups: readonly PagedWork[];
  readonly pages: readonly StepsPage[];
  readonly values: readonly SavedValue[];
}

/** The views of one attempt at a cut. */
export class StepViews {
  private epochs: readonly number[] = [];
  private withheldTopics: ReadonlySet<string> = new Set();

  /** `groups` are those that had steps when the other groups were read. */
  constructor(
    private readonly context: BackupContext,
    private readonly cutId: string,
    private readonly groups: readonly string[],
  ) {}

  /** Returns the lease of each coordinator. */
  pause(terms: LeaseTerms): Promise<{ lease: string }>[] {
    const request = { cutId: this.cutId, ...terms };
    return COORDINATORS.map((at) => this.call(at, pauseOutboxMethod, request, terms.leaseMs));
  }

  /** Returns the lease that each coordinator still had. */
  resume(deadlineMs: number): Promise<{ lease: string | null }>[] {
    const { cutId } = this;
    return COORDINATORS.map((at) => this.call(at, resumeOutboxMethod, { cutId }, deadlineMs));
  }

  /** Takes the views. All outboxes must be paused. */
  async take(deadlineMs: number): Promise<void> {
    const views = await Promise.all(COORDINATORS.map(async (at) => {
      const groups = this.groups.filter((group) => coordinatorPartitionOf(group) === at);
      const request = { cutId: this.cutId, groups };
      const { view } = await this.call(at, viewStepsMethod, request, deadlineMs);
      return view ?? throwRetryable("a coordinator changed its leader, or the cut took too long");
    }));
    this.epochs = views.map(({ coordinatorEpoch }) => coordinatorEpoch);
    this.withheldTopics = new Set(views.flatMap(({ withheldTopics }) => withheldTopics));
  }

  /** Throws a retryable error if the views lack the messages of a restore whose topics are open. */
  requireComplete(topics: readonly TopicMetadata[]): void {
    if (!topics.some(({ name }) => this.withheldTopics.has(name))) return;
    throwRetryable("a restore finished while the cut was taken");
  }

  /** Reads the views, and then the errors and results of their jobs. Returns null if a view is lost. */
  async read(
    topics: readonly TopicMetadata[],
    cuts: ReadonlyMap<string, PartitionCut>,
  ): Promise<SavedSteps | null> {
    const views = await Promise.all(COORDINATORS.map((at) => this.readView(at)));
    if (!views.every((view) => view !== null)) return null;
    const groups = await mapConcurrently(
      views.flatMap(groupsIn),
      CONCURRENT_GROUPS,
      (group) => withErrorsAndResults(this.context, group),
    );
    const pages = pagesOfViews(this.context, views, topics, cuts);
    return { groups, pages, values: valuesIn(pages, views) };
  }

  private async readView(coordinator: number): Promise<CoordinatorView | null> {
    const pages: ViewPage[] = [];
    while (!pages.at(-1)?.isLast) {
      const limit = this.context.limits.pageItems;
      const request = { cutId: this.cutId, index: pages.length, limit };
      const { page } = await this.call(coordinator, readStepsViewMethod, request, REQUEST_MS);
      if (page === null) return null;
      pages.push(page);
    }
    return {
      coordinator,
      coordinatorEpoch: this.epochs[coordinator],
      groups: pages.flatMap(({ groups }) => groups),
      jobs: pages.flatMap(({ jobs }) => jobs),
      records: pages.flatMap(({ records }) => records),
      messages: pages.flatMap(({ messages }) => messages),
      notices: pages.flatMap(({ notices }) => notices),
    };
  }

  private call<Request extends PartitionRequest, Reply>(
    coordinator: number,
    method: Method<Request, Reply>,
    request: Omit<Request, keyof PartitionRequest>,
    deadlineMs: number,
  ): Promise<Reply> {
    const { client } = this.context;
    return client.partitionRequest(COORDINATOR_TOPIC, coordinator, method, request, { deadlineMs });
  }
}

function groupsIn({ groups, jobs }: CoordinatorView): PagedWork[] {
  const pagesByGroup = Map.groupBy(jobs, ({ group }) => group);
  return groups.map(({ group, settings }) => {
    const partitions = Map.groupBy(pagesByGroup.get(group) ?? [], ({ number }) => number);
    const sharePartitions = [...partitions.values()].map((pages) => {
      const [{ partitionId, number, page }] = pages;
      return { ...page, partitionId, number, jobs: pages.flatMap(({ page }) => page.jobs) };
    });
    return { group, settings, sharePartitions };
  });
}

function throwRetryable(reason: string): never {
  throw new TrilogError("unavailable", `Cannot take a cut: ${reason}`);
}
