/** This module releases the pages that a coordinator withholds, once their restore has ended. */

import { logFailure } from "../../../base/logging/failure_log.ts";
import { type OutboxSenderOptions, partitionIdsOf } from "./outbox_sender.ts";
import { RELAXED_CHECK_MS } from "../../jobs/check_timer.ts";

const CHECK_INTERVAL_MS = 250;
/** An upper bound for the encoded size of a released topic without its texts. */
const TOPIC_BYTES = 20;

export class RestoreWatcher {
  private nextCheckMs = 0;

  constructor(
    private readonly options: Pick<
      OutboxSenderOptions,
      "clock" | "logger" | "machine" | "transport" | "writes"
    >,
  ) {}

  check(): void {
    const { clock, machine, logger } = this.options;
    if (machine.outbox.withheld.topics.size === 0 || clock.monotonicMs() < this.nextCheckMs) return;
    this.nextCheckMs = Infinity;
    // A check that fails is repeated.
    this.releaseEnded().catch(logFailure(logger, "cannot check whether a restore has ended"))
      .finally(() => this.nextCheckMs = clock.monotonicMs() + CHECK_INTERVAL_MS);
  }

  dueInMs(): number {
    return this.options.machine.outbox.withheld.topics.size === 0 ? Infinity : RELAXED_CHECK_MS;
  }

  /**
   * The managers forget a restore whether it was finished or abandoned. Only an abandoned one has lost
   * its topics.
   */
  async releaseEnded(): Promise<void> {
    const { machine, transport, writes } = this.options;
    const topics = [...machine.outbox.withheld.topics.values()];
    if (topics.length === 0) return;
    const unfinished = new Set((await transport.closedTopics()).values());
    const ended = topics.filter(({ restoreId }) => !unfinished.has(restoreId));
    if (ended.length === 0) return;
    await transport.refresh();
    const released = await Promise.all(ended.map(async ({ topic, raftGroupId }) => {
      const isOpen = (await partitionIdsOf(transport, topic))?.includes(raftGroupId) ?? false;
      return { topic, raftGroupId, isOpen };
    }));
    const bytes = released.reduce(
      (sum, { topic, raftGroupId }) => sum + TOPIC_BYTES + topic.length + raftGroupId.length,
      0,
    );
    await writes.submit(bytes, ({ changes }) => {
      for (const one of released) changes.steps.add("released", one);
      return () => {};
    });
  }
}
