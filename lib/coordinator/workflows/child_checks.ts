/**
 * This module asks the groups of overdue children whether those still exist. Some endings produce no
 * notice, such as the deletion of a message before its group has scanned it.
 */

import { logFailure } from "../../base/logging/failure_log.ts";
import { batched } from "../../base/collections/batched.ts";
import type { Notice } from "../../protocol/jobs/job_steps.ts";
import type { CoordinatorLeadership } from "../leadership.ts";
import { bytesOfNotice } from "./outbox/outbox.ts";
import { NOTICE_BYTES, type OutboxTransport } from "./outbox/outbox_sender.ts";
import { noticesForChildren } from "./children.ts";
import { openChildSteps } from "./job_record.ts";
import { groupJobOf } from "./step_context.ts";

/** The interval between checks, and the age at which a child is overdue. */
export const CHILD_CHECK_MS = 60_000;

export interface ChildChecksOptions
  extends Pick<CoordinatorLeadership, "clock" | "logger" | "machine" | "isOver" | "logTimeMs"> {
  readonly transport: OutboxTransport;
}

export class ChildChecks {
  private nextCheckMs: number;

  constructor(private readonly options: ChildChecksOptions) {
    // Leaders that change more often than once a minute must still make checks.
    this.nextCheckMs = options.clock.monotonicMs() + CHILD_CHECK_MS / 12;
  }

  check(): void {
    const { clock, machine, logger } = this.options;
    if (machine.records.isEmpty || clock.monotonicMs() < this.nextCheckMs) return;
    this.nextCheckMs = Infinity;
    // A check that fails is repeated with the next ones.
    this.run().catch(logFailure(logger, "cannot check the children of jobs")).finally(() =>
      this.nextCheckMs = clock.monotonicMs() + CHILD_CHECK_MS
    );
  }

  private async run(): Promise<void> {
    const { machine, transport, isOver } = this.options;
    const numbers = [...machine.records.sharePartitions()]
      .filter((number) => machine.records.of(number)!.parents.size > 0);
    if (numbers.length === 0) return;
    // A restore may not have reached the groups of the children yet.
    const closed = await transport.closedTopics();
    const unreachable = new Set<string>();
    for (const batch of batched(this.overdue(numbers, closed), bytesOfNotice, NOTICE_BYTES)) {
      for (const [group, notices] of Map.groupBy(batch, ({ child }) => child.group)) {
        if (isOver()) return;
        if (unreachable.has(group)) continue;
        await transport.deliver(group, notices).catch((thrown) => {
          unreachable.add(group);
          logFailure(this.options.logger, "cannot check the children of jobs", { group })(thrown);
        });
      }
    }
  }

  private *overdue(
    numbers: readonly number[],
    closed: ReadonlyMap<string, string>,
  ): Generator<Notice> {
    const { machine, logTimeMs } = this.options;
    const latestMs = logTimeMs() - CHILD_CHECK_MS;
    for (const number of numbers) {
      const owner = machine.sharePartition(number);
      if (owner === undefined || closed.has(owner.topic)) continue;
      for (const offset of [...machine.records.of(number)?.parents ?? []]) {
        const record = machine.records.get(number, offset);
        if (!record || !openChildSteps(record).some((step) => step.startedAtMs <= latestMs)) {
          continue;
        }
        yield* noticesForChildren("check", groupJobOf(owner, offset), openChildSteps(record));
      }
    }
  }
}
