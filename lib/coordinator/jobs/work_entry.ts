/**
 * MACHINE. This module applies the `work` entry of one dispatch round: the errors of attempts, the
 * changes of jobs with their results, and everything that concerns steps and the outbox.
 */

import { levelOf, STORED_STARTS_LEVEL } from "../../base/levels.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import type { SentMessage } from "../../protocol/jobs/job_messages.ts";
import type { CommandOf } from "../commands.ts";
import type { SharePartition } from "./table/work_group.ts";
import { forgetFinished } from "./failures/failure_records.ts";
import { type RecordedState, ResultRecorder } from "./results/result_records.ts";
import { applyNotice, recordAppend, recordDrop, recordRoute } from "../workflows/children.ts";
import { recordEndings } from "../workflows/endings.ts";
import { acceptsLateSuccess, emptyRecord, withFields } from "../workflows/job_record.ts";
import { releaseTopics } from "../workflows/restored_steps.ts";
import type { EntrySteps } from "../workflows/step_batch.ts";
import {
  hasSteps,
  isUnfinished,
  type StepContext,
  type StepState,
} from "../workflows/step_context.ts";
import {
  applyMismatch,
  applyMove,
  applyRunEnd,
  applyWrite,
  prolongWaits,
} from "../workflows/step_writes.ts";
import type { KeyStartTable } from "./limits/key_start_table.ts";
import type { StartTable } from "./limits/start_table.ts";
import { maySupersede } from "./superseding.ts";
import { type Change, type ChangeKind, decodeChanges } from "./table/changes.ts";
import type { ChangeContext } from "./table/transitions.ts";
import {
  beginCancellation,
  cancelBeforeEndings,
  settleCancellations,
} from "../workflows/cancellations.ts";
import { applySuccession } from "../workflows/successions.ts";
import { applySignal, applyTransfer } from "../workflows/signal_writes.ts";

export interface WorkState extends StepState, RecordedState {
  readonly starts: StartTable;
  readonly keyStarts: KeyStartTable;
  /** Called with each change that an entry causes without naming it. It must not change the state. */
  onDerivedChange(sharePartition: number, change: Change): void;
}

export class WorkEntry implements StepContext, ChangeContext {
  readonly index: number;
  readonly timeMs: LogMs;
  readonly level: number;
  private readonly recorder: ResultRecorder;
  private readonly sent: Map<string, readonly SentMessage[]> | null = null;

  constructor(
    readonly state: WorkState,
    private readonly command: CommandOf<"work">,
    context: ChangeContext,
  ) {
    this.index = context.index;
    this.timeMs = context.timeMs;
    this.level = levelOf(context);
    this.recorder = new ResultRecorder(state, command.results, context);
    if (!command.steps?.sent?.length) return;
    this.sent = new Map();
    for (const { sharePartition, offset, delivery, messages } of command.steps.sent) {
      this.sent.getOrInsert(`${sharePartition}/${offset}/${delivery}`, messages);
    }
  }

  apply(): void {
    const { state, command: { sharePartitions, steps } } = this;
    if (steps !== null) this.applyBeforeChanges(steps);
    for (const { sharePartition: number, changes } of sharePartitions) {
      const decoded = decodeChanges(changes, this.level);
      const owner = state.sharePartition(number);
      if (owner === undefined) continue;
      this.applyChanges(owner, decoded);
      if (this.level < STORED_STARTS_LEVEL) continue;
      state.starts.record(state.group(owner.group)!, decoded, this.timeMs);
    }
    state.keyStarts.apply(this.command.keyStarts, this.timeMs);
    if (steps !== null) this.applyAfterChanges(steps);
    if (state.records.isEmpty) return;
    for (const number of [...state.records.sharePartitions()].sort((left, right) => left - right)) {
      settleCancellations(this, state.sharePartition(number)!);
    }
  }

  change(owner: SharePartition, kind: ChangeKind, offset: number, details?: Partial<Change>): void {
    const change = { kind, from: offset, to: offset + 1, delivery: 0, untilMs: 0, ...details };
    this.recorder.keepRecords(owner, change);
    recordEndings(this, this, owner, change);
    this.recorder.recordDerived(owner, change);
    this.applyChange(owner, change);
    this.state.onDerivedChange(owner.number, change);
  }

  valueOf(sharePartition: number, offset: number): string | null {
    return this.recorder.valueOf(sharePartition, offset);
  }

  get hasMessages(): boolean {
    return this.sent !== null;
  }

  messagesOf(sharePartition: number, offset: number, delivery: number): readonly SentMessage[] {
    if (this.sent === null) return [];
    return this.sent.get(`${sharePartition}/${offset}/${delivery}`) ?? [];
  }

  private applyChanges(owner: SharePartition, changes: readonly Change[]): void {
    const observe = hasSteps(this.state, owner.group)
      ? (change: Change) => recordEndings(this, this, owner, change)
      : undefined;
    if (observe !== undefined) cancelBeforeEndings(this, owner, changes);
    // The filter is lazy, so that each change is checked after those before it have been applied.
    const allowed = changes.some(({ kind }) => kind === "supersede" || kind === "complete_late")
      ? changes.values().filter((one) => this.isAllowed(owner, one))
      : changes;
    this.recorder.record(owner, allowed, (change) => this.applyChange(owner, change), observe);
  }

  /** The leader may not have seen an earlier entry that gave a job its record. */
  private isAllowed(owner: SharePartition, change: Change): boolean {
    const { kind, from, to } = change;
    if (kind === "supersede") return maySupersede(this.state, owner, change);
    return kind !== "complete_late" ||
      this.state.records.within(owner.number, from, to).every(acceptsLateSuccess);
  }

  private applyChange(owner: SharePartition, change: Change): void {
    if (change.kind === "prolong_wait") prolongWaits(this, owner, change);
    owner.table.apply(change, this);
    forgetFinished(this.state.failures, owner, change);
  }

  private applyBeforeChanges(steps: EntrySteps): void {
    const { state, state: { outbox, records } } = this;
    if (steps.released.length > 0) releaseTopics(this, steps.released);
    steps.movedValues?.forEach((moved) => applyMove(this, moved));
    for (const write of steps.writes) applyWrite(this, write);
    for (const signal of steps.signals) applySignal(this, signal);
    for (const end of steps.runEnds ?? []) applyRunEnd(this, end);
    for (const transfer of steps.transfers ?? []) applyTransfer(this, transfer);
    steps.mismatches?.forEach((write) => applyMismatch(this, write));
    steps.cancellations?.forEach((job) => beginCancellation(this, job));
    steps.successions?.forEach((job) => applySuccession(this, job));
    for (const { raftGroupId, number, baseOffset } of steps.appended) {
      const partition = outbox.queues.get(raftGroupId)?.target.partition ?? 0;
      outbox.acknowledge(raftGroupId, number)
        .forEach((message, at) => recordAppend(this, message, partition, baseOffset + at));
    }
    for (const { group, lastNumber } of steps.delivered) {
      outbox.acknowledgeNotices(group, lastNumber);
    }
    for (const notice of steps.notices) applyNotice(this, notice);
    for (const raftGroupId of steps.unrouted) outbox.unroute(raftGroupId);
    for (const { topic, count } of steps.dropped) {
      for (const message of outbox.drop(topic, count, this.timeMs)) recordDrop(this, message);
    }
    for (const { sharePartition: number, offset, link } of steps.links) {
      const owner = state.sharePartition(number);
      if (!owner || !hasSteps(state, owner.group) || offset < owner.table.next) continue;
      records.set(withFields(records.get(number, offset) ?? emptyRecord(number, offset), { link }));
    }
  }

  private applyAfterChanges({ links, routes }: EntrySteps): void {
    const { state, state: { outbox, records } } = this;
    // An admission has no effect after an earlier entry was lost, and its link would then remain.
    for (const { sharePartition: number, offset } of links) {
      const owner = state.sharePartition(number);
      const isCancelled = records.get(number, offset)?.cancelledBy;
      if (owner && !isCancelled && !isUnfinished(owner, offset)) records.delete(number, offset);
    }
    for (const { topic, raftGroupIds, keylessPartition } of routes) {
      if (raftGroupIds.length === 0) continue;
      for (const [message, partition] of outbox.route(topic, raftGroupIds, keylessPartition)) {
        recordRoute(this, message, partition);
      }
    }
  }
}
