/**
 * PURE. This module collects what one dispatch round changes in the job records and the outbox. It is
 * written in the same entry as the changes of the jobs' states, so that no crash separates the two.
 */

import * as t from "../../base/encoding/codec.ts";
import { CANCELLATION_WAITS_LEVEL, SINGLETON_JOBS_LEVEL } from "../../base/levels.ts";
import {
  BACKDATED_STATE_LEVEL,
  LARGE_VALUES_LEVEL,
  SAVE_MESSAGES_LEVEL,
  WORKFLOW_VERSIONS_LEVEL,
  WORKFLOWS_LEVEL,
} from "../../base/stored_levels.ts";
import { storedLogTime } from "../../base/time/time_kinds.ts";
import { sentMessage } from "../../protocol/jobs/job_messages.ts";
import {
  notice,
  refuseLateField,
  signalDigestField,
  stepErrorField,
  WRITE_KINDS,
} from "../../protocol/jobs/job_steps.ts";
import { type ParentLink, parentLink } from "../../protocol/jobs/parent_link.ts";
import { successionKind } from "../../protocol/jobs/singletons.ts";
import { bytesOfLink } from "./job_record.ts";
import { endMessage, mismatch } from "../../protocol/jobs/job_versions.ts";
import { valueReference, valueReferenceField } from "../../protocol/jobs/large_values.ts";

const jobFields = { sharePartition: t.whole, offset: t.whole } as const;

/** What the children of one call share. The state machine can neither draw nor read these values. */
const childOrigin = t.record({
  token: t.token,
  /** The idempotency key of the call, from which those of the children derive. */
  idempotencyKey: t.token,
  isUnderKey: t.flag,
});
export type ChildOrigin = t.Decoded<typeof childOrigin>;

/** A step, a cursor or a wait of a running job. `protocol/jobs/job_steps.ts` describes the fields. */
const stepWrite = t.record({
  ...jobFields,
  delivery: t.whole,
  kind: t.word(...WRITE_KINDS),
  name: t.text,
  value: t.nullable(t.text),
  runMs: t.whole,
  sequence: t.whole,
  /** The log time at which a wait ends, or null. A repeated wait keeps its first deadline. */
  untilMs: t.nullable(storedLogTime),
  signals: t.list(t.text),
  messages: t.list(sentMessage),
  origin: t.nullable(childOrigin),
  /**
   * Whether `untilMs` is a date, which a time step must not postpone. A duration gives a date too,
   * unless it began while the log was behind a jump of the clocks.
   */
  endsAtDate: t.since(BACKDATED_STATE_LEVEL, t.flag, false),
  sendsWithSave: t.since(SAVE_MESSAGES_LEVEL, t.flag, false),
  error: stepErrorField,
  version: t.since(WORKFLOW_VERSIONS_LEVEL, t.whole, 0),
  endMessages: t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(t.list(endMessage)), null),
  refuseLate: refuseLateField,
  largeValue: valueReferenceField,
}, {
  toList: (
    write,
  ) => [
    write.sharePartition,
    write.offset,
    write.delivery,
    write.kind,
    write.name,
    write.value,
    write.runMs,
    write.sequence,
    write.untilMs,
    write.signals,
    write.messages,
    write.origin,
    write.endsAtDate,
    write.sendsWithSave,
    write.error,
    write.version,
    write.endMessages,
    write.refuseLate,
    write.largeValue,
  ],
  fromList: (values) => ({
    sharePartition: values[0],
    offset: values[1],
    delivery: values[2],
    kind: values[3],
    name: values[4],
    value: values[5],
    runMs: values[6],
    sequence: values[7],
    untilMs: values[8],
    signals: values[9],
    messages: values[10],
    origin: values[11],
    endsAtDate: values[12],
    sendsWithSave: values[13],
    error: values[14],
    version: values[15],
    endMessages: values[16],
    refuseLate: values[17],
    largeValue: values[18],
  }),
});
export type StepWrite = t.Decoded<typeof stepWrite>;

/** The reference that replaces the value of a step, unless its job has restarted meanwhile. */
const movedValue = t.record({
  ...jobFields,
  restarts: t.whole,
  name: t.text,
  largeValue: valueReference,
});
export type MovedValue = t.Decoded<typeof movedValue>;

const signalWrite = t.record({
  ...jobFields,
  name: t.text,
  value: t.nullable(t.text),
  requestId: t.token,
  digest: signalDigestField,
});
export type SignalWrite = t.Decoded<typeof signalWrite>;

/** What the leader knows about the end of a run, beyond the change of its job's state. */
const runEnd = t.record({
  ...jobFields,
  delivery: t.whole,
  cause: t.word("interrupted", "permanent"),
});
export type RunEnd = t.Decoded<typeof runEnd>;

/** Says why the handler of a delivery did not match its job's record, or with null that it did. */
const mismatchWrite = t.record({ ...jobFields, delivery: t.whole, mismatch: t.nullable(mismatch) });
export type MismatchWrite = t.Decoded<typeof mismatchWrite>;

/** A dead job whose unconsumed signals go to its rerun. */
const signalTransfer = t.record({ from: t.record(jobFields), to: t.record(jobFields) });
export type SignalTransfer = t.Decoded<typeof signalTransfer>;

const cancellation = t.record({
  ...jobFields,
  /** Whether the job and its descendants end without waiting for their handlers. */
  isForced: t.since(CANCELLATION_WAITS_LEVEL, t.flag, false),
});

/** A job whose id a singleton job has taken. */
const succession = t.record({ ...jobFields, id: t.text, kind: successionKind });

/** The parts of an entry. Each is a list, and they are applied in this order. */
export const entrySteps = t.record({
  /** The topics whose restores have ended. A topic that is not open has been deleted. */
  released: t.list(t.record({ topic: t.name, raftGroupId: t.token, isOpen: t.flag })),
  writes: t.list(stepWrite),
  signals: t.list(signalWrite),
  /** The batches that partitions have appended. */
  appended: t.list(t.record({ raftGroupId: t.token, number: t.whole, baseOffset: t.whole })),
  /** The notices that groups have applied, up to and including a number. */
  delivered: t.list(t.record({ group: t.name, lastNumber: t.whole })),
  /** The notices that other coordinators have sent to this one. */
  notices: t.list(notice),
  /** The Raft group ids of the targets that have been deleted. */
  unrouted: t.list(t.token),
  /** The topics that do not exist, each with the number of messages that it had at the lookup. */
  dropped: t.list(t.record({ topic: t.name, count: t.whole })),
  /** The links of the children that the entry admits. The changes of jobs are applied after them. */
  links: t.list(t.record({ ...jobFields, link: parentLink })),
  /** The messages of the deliveries that the entry completes. */
  sent: t.list(t.record({ ...jobFields, delivery: t.whole, messages: t.list(sentMessage) })),
  routes: t.list(
    t.record({ topic: t.name, raftGroupIds: t.list(t.token), keylessPartition: t.whole }),
  ),
  /** The remaining parts follow the signals, and are null instead of empty. */
  runEnds: t.since(WORKFLOWS_LEVEL, t.nullable(t.list(runEnd)), null),
  transfers: t.since(WORKFLOWS_LEVEL, t.nullable(t.list(signalTransfer)), null),
  mismatches: t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(t.list(mismatchWrite)), null),
  /** The jobs that are cancelled when their deliveries and their children have ended. */
  cancellations: t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(t.list(cancellation)), null),
  /** This part precedes the writes, for which it makes room. */
  movedValues: t.since(LARGE_VALUES_LEVEL, t.nullable(t.list(movedValue)), null),
  /** This part follows the cancellations. */
  successions: t.since(SINGLETON_JOBS_LEVEL, t.nullable(t.list(succession)), null),
});
export type EntrySteps = t.Decoded<typeof entrySteps>;
type Part = keyof EntrySteps;
export type ItemOf<Name extends Part> = NonNullable<EntrySteps[Name]>[number];

/** The scan leaves further jobs to the next round once the links of an entry have this size. */
const LINK_BYTES = 96 * 1024;

export class StepBatch {
  /** It is null while the batch is empty, as it is in every round of groups without steps. */
  private parts: { [Name in Part]: ItemOf<Name>[] | Extract<EntrySteps[Name], null> } | null = null;
  private linkBytes = 0;

  get isEmpty(): boolean {
    return this.parts === null;
  }

  get isFull(): boolean {
    return this.linkBytes >= LINK_BYTES;
  }

  add<Name extends Part>(part: Name, item: ItemOf<Name>): void {
    this.parts ??= {
      released: [],
      writes: [],
      signals: [],
      appended: [],
      delivered: [],
      notices: [],
      unrouted: [],
      dropped: [],
      links: [],
      sent: [],
      routes: [],
      runEnds: null,
      transfers: null,
      mismatches: null,
      cancellations: null,
      movedValues: null,
      successions: null,
    };
    const parts = this.parts as Record<Name, ItemOf<Name>[] | null>;
    (parts[part] ??= []).push(item);
  }

  addLink(sharePartition: number, offset: number, link: ParentLink): void {
    this.linkBytes += bytesOfLink(link);
    this.add("links", { sharePartition, offset, link });
  }

  encode(): EntrySteps | null {
    return this.parts;
  }
}
