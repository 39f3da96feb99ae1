/**
 * MACHINE. This module stores the messages and notices of a restore until it has opened its topics. A
 * notice must not arrive before the record of its receiver, and an abandoned restore must send nothing.
 */

import * as t from "../../../base/encoding/codec.ts";
import { mixOf } from "../../../base/encoding/mix.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { StateReader } from "../../../consensus/multiraft/snapshots/state_stream.ts";
import { receiverOf } from "../../../protocol/jobs/job_steps.ts";
import { type StepsPage, stepsPage } from "../../../protocol/backups/step_backups.ts";

/** The table remembers this many of the topics that it has released. */
const MAX_RELEASED = 10_000;

export const closedTopic = t.record({
  topic: t.name,
  /** The Raft group id of the topic's first partition, which a recreated topic does not share. */
  raftGroupId: t.token,
  restoreId: t.token,
});
export type ClosedTopic = t.Decoded<typeof closedTopic>;

export interface WithheldTopic extends ClosedTopic {
  /** The pages without their records, by group and number. */
  readonly pages: Map<string, StepsPage>;
  /** The groups that the notices in the pages are for. */
  readonly receivers: Set<string>;
}

const storedReleased = t.list(t.token);

export class WithheldPages {
  /** The topics by name. A topic is also listed if only the states of its jobs were restored. */
  readonly topics = new Map<string, WithheldTopic>();
  /** The Raft group ids of released topics. A delayed page for them would send its messages twice. */
  private released: readonly string[] = [];

  get isUnused(): boolean {
    return this.topics.size === 0 && this.released.length === 0;
  }

  hasNoticesFor(group: string): boolean {
    return this.topics.values().some(({ receivers }) => receivers.has(group));
  }

  /** Stores a page, and returns false if its topic has been released. */
  add({ topic, raftGroupId, restoreId }: ClosedTopic, page: StepsPage | null): boolean {
    if (this.released.includes(raftGroupId)) return false;
    const earlier = this.topics.get(topic);
    // A restore that has had to create the topic again sends all of its pages again.
    if (earlier !== undefined && earlier.raftGroupId !== raftGroupId) this.release(earlier);
    const { pages, receivers } = this.topics.getOrInsertComputed(
      topic,
      () => ({ topic, raftGroupId, restoreId, pages: new Map(), receivers: new Set() }),
    );
    if (page === null || page.messages.length + page.children.length + page.notices.length === 0) {
      return true;
    }
    const messages = page.messages.map(detached);
    pages.getOrInsert(`${page.group} ${page.number}`, { ...page, records: [], messages });
    for (const notice of page.notices) receivers.add(receiverOf(notice));
    return true;
  }

  /** Removes a topic and returns its pages in their order, or null if it is not listed. */
  release({ topic, raftGroupId }: Omit<ClosedTopic, "restoreId">): StepsPage[] | null {
    const withheld = this.topics.get(topic);
    if (withheld?.raftGroupId !== raftGroupId) return null;
    this.topics.delete(topic);
    this.released = [...this.released, raftGroupId].slice(-MAX_RELEASED);
    return orderedPages(withheld);
  }

  checksum(): number {
    const pageCount = this.topics.values().reduce((sum, { pages }) => sum + pages.size, 0);
    return mixOf(this.topics.size, pageCount, this.released.length);
  }

  /** Returns the frames of a snapshot. They are encoded lazily, but show the table as it is now. */
  freeze(): Iterable<Packable> {
    const { released } = this;
    const topics = [...this.topics.keys()].sort().map((name) => this.topics.get(name)!)
      .map((topic) => ({ header: closedTopic.encode(topic), pages: orderedPages(topic) }));
    return (function* () {
      yield storedReleased.encode(released);
      for (const { header, pages } of topics) {
        yield header;
        for (const page of pages) yield stepsPage.encode(page);
        yield null;
      }
      yield null;
    })();
  }

  /** Reads the frames of {@link freeze} into an unused table, one in each step. Throws `malformed`. */
  *load(reader: StateReader): Generator<void, void, void> {
    this.released = storedReleased.decode(reader.next(), "released topics");
    for (const header of reader.list()) {
      const topic = closedTopic.decode(header, "closed topic");
      this.add(topic, null);
      for (const frame of reader.list()) {
        this.add(topic, stepsPage.decode(frame, "page of a restore"));
        yield;
      }
    }
  }
}

function orderedPages({ pages }: WithheldTopic): StepsPage[] {
  return [...pages.values()].sort((left, right) =>
    left.number - right.number || (left.group < right.group ? -1 : 1)
  );
}

/** Returns a copy of a message whose bytes are no longer views of a larger buffer. */
export function detached<Message extends StepsPage["messages"][number]>(message: Message): Message {
  const copyOf = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  const headers = message.headers.map(({ key, value }) => ({ key, value: copyOf(value) }));
  return { ...message, key: copyOf(message.key), value: copyOf(message.value), headers };
}
