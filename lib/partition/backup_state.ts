/**
 * MACHINE. This module holds the state that a partition keeps for backups and restores: the pins of
 * running backups, the progress of a restore, and the ages of the restored messages.
 *
 * A pin is a mark with an expiry time that a running backup sets on a partition. It prevents
 * compaction and the topic option `--until-done` from deleting messages. Even an expired pin stays
 * until a log entry removes it. If a backup's pin is still present, then no leader has started to
 * delete anything since the pin was set.
 */

import * as t from "../base/encoding/codec.ts";
import { mixOf } from "../base/encoding/mix.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import type { CommandOf } from "./commands.ts";
import type { RememberedId } from "./id_table.ts";
import { RESTORED_AGES_LEVEL } from "../base/stored_levels.ts";
import { storedLogTime } from "../base/time/time_kinds.ts";
import { type AgeBound, ageBounds, areValidAges } from "../base/time/message_ages.ts";
import { refusal } from "../base/refusals/refusal.ts";

/** The maximum number of backups that can pin one partition at a time. */
const MAX_PINS = 64;

/** Bounds the memory of a partition whose backups overlap without end. */
const MAX_MOVED_IDS = 100_000;

const restoredAges = t.record({
  bounds: ageBounds,
  /** The log append time at which the messages had these ages, or null until the topic is open. */
  resumedAtMs: t.nullable(storedLogTime),
});

const storedState = t.record({
  pins: t.list(t.record({ backupId: t.token, untilMs: t.whole })),
  restoredTo: t.whole,
  sparseTo: t.whole,
  ages: t.since(RESTORED_AGES_LEVEL, t.nullable(restoredAges), null),
});

export function requireValidAges(bounds: readonly AgeBound[], endOffset: number): void {
  if (!areValidAges(bounds, endOffset)) {
    throw refusal("invalid_ages");
  }
}

export class BackupState {
  /** The log append time at which each pin expires, by backup id. */
  private readonly pins = new Map<string, number>();
  /** The ids that later jobs have taken during the pins. Snapshots omit them, and no result uses them. */
  private movedIds: { readonly id: RememberedId; readonly toOffset: number }[] = [];
  /** The end offset after the last write of a restore, or 0 if there was none. */
  restoredTo = 0;
  /** The offset below which restored batches may contain offsets without a message. */
  sparseTo = 0;
  ages: t.Decoded<typeof restoredAges> | null = null;

  get isEmpty(): boolean {
    return this.pins.size === 0 && this.restoredTo === 0;
  }

  get isPinned(): boolean {
    return this.pins.size > 0;
  }

  hasPin(backupId: string): boolean {
    return this.pins.has(backupId);
  }

  hasExpiredPins(timeMs: number): boolean {
    return this.pins.values().some((untilMs) => untilMs < timeMs);
  }

  expirePins(timeMs: number): void {
    for (const [backupId, untilMs] of this.pins) if (untilMs < timeMs) this.release(backupId);
  }

  private release(backupId: string): void {
    this.pins.delete(backupId);
    if (!this.isPinned) this.movedIds = [];
  }

  /** Notes that the job at `toOffset` has taken an id, which a backup with an earlier cut still needs. */
  noteMove(id: RememberedId, toOffset: number): void {
    if (this.isPinned && this.movedIds.length < MAX_MOVED_IDS) this.movedIds.push({ id, toOffset });
  }

  /** Returns the ids of the offsets in [from, cut) that jobs beyond the cut have taken. */
  idsMovedBeyond(from: number, cut: number): RememberedId[] {
    return this.movedIds
      .filter(({ id, toOffset }) => from <= id.offset && id.offset < cut && cut <= toOffset)
      .map(({ id }) => id);
  }

  postponePins(stepMs: number): void {
    for (const [backupId, untilMs] of this.pins) this.pins.set(backupId, untilMs + stepMs);
  }

  /** Sets, renews or releases a pin. Throws `overloaded` if the partition has too many pins. */
  pin({ backupId, pinMs, isRenewal }: CommandOf<"pin">, timeMs: number): void {
    if (pinMs === 0) return this.release(backupId);
    if (!this.pins.has(backupId)) {
      if (isRenewal) return;
      this.expirePins(timeMs);
      if (this.pins.size >= MAX_PINS) {
        throw refusal("too_many_pins", { max: MAX_PINS });
      }
    }
    this.pins.set(backupId, timeMs + pinMs);
  }

  restoreAges(bounds: readonly AgeBound[], endOffset: number): void {
    requireValidAges(bounds, endOffset);
    // A new leader may accept a late copy before it learns that the topic is open.
    if (this.ages !== null && this.ages.resumedAtMs !== null) return;
    this.ages = bounds.length === 0 || endOffset === 0 ? null : { bounds, resumedAtMs: null };
  }

  resumeAges(timeMs: number): void {
    if (this.ages?.resumedAtMs === null) this.ages = { ...this.ages, resumedAtMs: timeMs };
  }

  checksum(): number {
    const sum = mixOf(this.restoredTo, this.sparseTo, ...this.pins.values());
    if (this.ages === null) return sum;
    const { bounds, resumedAtMs } = this.ages;
    return bounds.reduce(
      (all, { to, ageMs }) => mixOf(all, to, ageMs),
      mixOf(sum, resumedAtMs ?? 0),
    );
  }

  store(): Packable {
    const pins = [...this.pins].map(([backupId, untilMs]) => ({ backupId, untilMs }));
    const { restoredTo, sparseTo, ages } = this;
    return storedState.encode({ pins, restoredTo, sparseTo, ages });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): BackupState {
    const { pins, ...fields } = storedState.decode(packed, "backup state");
    const state = Object.assign(new BackupState(), fields);
    for (const { backupId, untilMs } of pins) state.pins.set(backupId, untilMs);
    return state;
  }
}
