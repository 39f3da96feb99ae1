/**
 * PURE. What becomes of the jobs of a work group, as its log holds it: each change says its kind,
 * how far it is from the one before, how many jobs it is about, and what else its kind needs. Most
 * take four bytes.
 */

import { TrilogError } from "../../base/errors.ts";
import { VarintReader, writeVarlong } from "../batch/varint.ts";

/** Numbers are in stored logs: never reuse one. */
const codes = {
  /** Handed out: waiting jobs, or the next ones. The delivery has the number of its entry. */
  take: 1,
  /** The work is done, whichever worker had it and however late it reports. */
  finish: 2,
  /** There is no message any more: retention has taken it, or it has expired. */
  lose: 3,
  /** Taken jobs wait for another try. */
  retry: 4,
  /** Taken jobs wait, and the delivery does not count as a try. */
  release: 5,
  /** Taken jobs are given up. */
  reject: 6,
  /** The next jobs are not to be handed out yet. */
  defer: 7,
  /** Dead jobs wait again, as if they had never been handed out. */
  revive: 8,
  /** No message has these offsets, since a recovery or a transaction has left them out. */
  pass: 9,
} as const;
export type ChangeKind = keyof typeof codes;
const kinds = new Map(Object.entries(codes).map(([kind, code]) => [code as number, kind]));

/** What becomes of the jobs at the offsets [from, to). */
export interface Change {
  readonly kind: ChangeKind;
  readonly from: number;
  readonly to: number;
  /**
   * For `retry`, `release` and `reject`: the delivery that the worker had. Jobs that another
   * worker has by now stay as they are. 0 for the others.
   */
  readonly delivery: number;
  /** For `retry`, `release` and `defer`: stamp from which they may be handed out. 0 for the others. */
  readonly untilMs: number;
}

/** What a turn changes, lane by lane; neighbouring jobs with the same fate share a change. */
export class LaneChanges {
  readonly lanes = new Map<number, (Change & { to: number })[]>();

  get isEmpty(): boolean {
    return this.lanes.size === 0;
  }

  note(lane: number, kind: ChangeKind, from: number, to: number, more: Partial<Change> = {}): void {
    const { delivery = 0, untilMs = 0 } = more;
    let changes = this.lanes.get(lane);
    if (changes === undefined) this.lanes.set(lane, changes = []);
    const last = changes.at(-1);
    const goesOn = last?.to === from && last.kind === kind &&
      last.delivery === delivery && last.untilMs === untilMs;
    if (goesOn) last.to = to;
    else changes.push({ kind, from, to, delivery, untilMs });
  }

  encode(): { readonly lane: number; readonly changes: Uint8Array }[] {
    return [...this.lanes].map(([lane, changes]) => ({ lane, changes: encodeChanges(changes) }));
  }
}

/** A code and four numbers at their largest. */
const MOST_BYTES = 41;

export function encodeChanges(changes: readonly Change[]): Uint8Array {
  const bytes = new Uint8Array(changes.length * MOST_BYTES);
  let at = 0;
  const before = { to: 0, delivery: 0, untilMs: 0 };
  for (const { kind, from, to, delivery, untilMs } of changes) {
    bytes[at] = codes[kind];
    at = writeVarlong(bytes, at + 1, from - before.to);
    at = writeVarlong(bytes, at, to - from);
    before.to = to;
    if (namesDelivery(kind)) {
      at = writeVarlong(bytes, at, delivery - before.delivery);
      before.delivery = delivery;
    }
    if (hasTime(kind)) {
      at = writeVarlong(bytes, at, untilMs - before.untilMs);
      before.untilMs = untilMs;
    }
  }
  return bytes.slice(0, at);
}

/** Throws `malformed` on anything that `encodeChanges` does not make. */
export function decodeChanges(bytes: Uint8Array): Change[] {
  const changes: Change[] = [];
  const reader = new VarintReader(bytes, 0, bytes.length);
  const before = { to: 0, delivery: 0, untilMs: 0 };
  while (reader.at < bytes.length) {
    const kind = kinds.get(reader.byte()) as ChangeKind | undefined;
    if (kind === undefined) throw malformed("a kind is unknown");
    const from = before.to + reader.varlong();
    const to = before.to = from + reader.varlong();
    const delivery = namesDelivery(kind) ? before.delivery += reader.varlong() : 0;
    const untilMs = hasTime(kind) ? before.untilMs += reader.varlong() : 0;
    const isRange = from >= 0 && from < to && Number.isSafeInteger(to);
    if (!isRange || delivery < 0 || untilMs < 0) throw malformed("a number is out of range");
    changes.push({ kind, from, to, delivery, untilMs });
  }
  return changes;
}

function namesDelivery(kind: ChangeKind): boolean {
  return kind === "retry" || kind === "release" || kind === "reject";
}

function hasTime(kind: ChangeKind): boolean {
  return kind === "retry" || kind === "release" || kind === "defer";
}

function malformed(state: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode changes of jobs: ${state}`);
}
