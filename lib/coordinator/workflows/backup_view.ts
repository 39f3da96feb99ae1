/**
 * PURE. This module captures the groups with steps and the outbox of a coordinator partition at one
 * log index, and divides them into pages for a backup. Records and messages never change, so it copies
 * only the references to them.
 */

import type { Dates } from "../../base/time/dates.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import type { Notice } from "../../protocol/jobs/job_steps.ts";
import type { ViewPage } from "../../protocol/backups/step_backups.ts";
import { endOfSavedSharePartition } from "../../protocol/jobs/work.ts";
import type { GroupMachine } from "../machine.ts";
import { currentSharePartitions } from "../jobs/search/job_search.ts";
import { bytesOfMessage, bytesOfNotice, type CoordinatorOutbox } from "./outbox/outbox.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { WorkTable } from "../jobs/table/work_table.ts";
import { hasLargeValues, type JobRecord } from "./job_record.ts";
import { pagesOfItems, withTimes } from "./saved_steps.ts";

interface FrozenPartition extends Omit<SharePartition, "table"> {
  readonly table: Packable;
  readonly records: readonly JobRecord[];
}

interface Frozen extends Pick<ViewPage, "groups" | "messages" | "notices"> {
  readonly partitions: readonly FrozenPartition[];
}

const EMPTY: ViewPage = {
  groups: [],
  jobs: [],
  records: [],
  messages: [],
  notices: [],
  isLast: false,
};
/** A page has at most this many groups. */
const PAGE_GROUPS = 500;

export class BackupView {
  readonly withheldTopics: readonly string[];
  /** It is null once the pages have taken it over, so that it is freed with the last page. */
  private frozen: Frozen | null;
  private pages: Iterator<ViewPage, void, void> | null = null;
  private last: { readonly index: number; readonly page: ViewPage | null } = {
    index: -1,
    page: null,
  };

  /** `otherGroups` are included even if they have no steps. */
  constructor(
    machine: GroupMachine,
    otherGroups: readonly string[],
    private readonly time: Dates,
    private readonly logTimeMs: () => LogMs,
  ) {
    const { records, outbox } = machine;
    const named = new Set(otherGroups);
    const groups = machine.list().filter(({ name, settings }) => settings.steps || named.has(name));
    this.withheldTopics = [...outbox.withheld.topics.keys()];
    this.frozen = {
      groups: groups.map(({ name, settings }) => ({ group: name, settings })),
      partitions: groups.flatMap(currentSharePartitions).map((one) => ({
        ...one,
        table: one.table.store(),
        records: [...records.of(one.number)?.records.values() ?? []],
      })),
      messages: messagesIn(outbox),
      notices: [...outbox.notices.values()].flat().map(({ notice }): Notice => notice),
    };
  }

  /** Returns the next page or the last one again, and null for any other index. */
  page(index: number, maxItems: number): ViewPage | null {
    this.pages ??= this.pagesOf(this.frozen!, maxItems);
    this.frozen = null;
    if (index === this.last.index + 1) {
      this.last = { index, page: this.pages.next().value ?? { ...EMPTY, isLast: true } };
    }
    return index === this.last.index ? this.last.page : null;
  }

  private *pagesOf(frozen: Frozen, maxItems: number): Generator<ViewPage, void, void> {
    for (const groups of pagesOfItems(frozen.groups, () => 0, PAGE_GROUPS)) {
      yield { ...EMPTY, groups };
    }
    for (const partition of frozen.partitions) yield* this.pagesOfJobs(partition, maxItems);
    for (const messages of pagesOfItems(frozen.messages, bytesOfMessage, maxItems)) {
      yield { ...EMPTY, messages };
    }
    for (const notices of pagesOfItems(frozen.notices, bytesOfNotice, maxItems)) {
      yield { ...EMPTY, notices };
    }
  }

  private *pagesOfJobs(frozen: FrozenPartition, maxItems: number): Generator<ViewPage, void, void> {
    const { group, topic, partition, raftGroupId: partitionId, number } = frozen;
    const dateOf = (timeMs: number) => this.time.toDate(timeMs, this.logTimeMs());
    const table = WorkTable.restore(frozen.table);
    let from = 0;
    do {
      // A running job must not return as a fresh one, which a group with many records withholds.
      const saved = table.save(from, maxItems, true);
      const jobs = saved.jobs.map((one) => ({ ...one, timestampMs: dateOf(one.timestampMs) }));
      const page = { ...saved, topic, partition, jobs };
      yield { ...EMPTY, jobs: [{ group, partitionId, number, page }] };
      from = endOfSavedSharePartition(saved);
    } while (from < table.touchedTo);
    for (const page of pagesOfItems(frozen.records, ({ bytes }) => bytes, maxItems)) {
      const records = page.map((record) => ({
        sharePartition: number,
        record: withTimes({ ...record, partition }, dateOf),
        references: hasLargeValues(record)
          ? record.steps.flatMap(({ largeValue }) => largeValue ?? [])
          : null,
      }));
      yield { ...EMPTY, records };
    }
  }
}

/** Returns the messages in the order in which the outbox would send those for one partition. */
function messagesIn({ queues, unrouted }: CoordinatorOutbox): ViewPage["messages"] {
  const routed = [...queues.values()].flatMap(({ target, number, batchLength, messages }) =>
    messages.map((message, index) => ({
      ...message,
      batch: index < batchLength ? { ...target, number, index } : null,
    }))
  );
  return [...routed, ...[...unrouted.values()].flat().map((one) => ({ ...one, batch: null }))];
}
