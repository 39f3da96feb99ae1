/**
 * MACHINE. This module holds the state that a partition keeps for backups and restores: the pins of
 * running backups, and the progress of a restore.
 *
 * A pin is a mark with an expiry time that a running backup sets on a partition. It prevents
 * compaction and the topic option `--until-done` from deleting messages. Even an expired pin stays
 * until a log entry removes it. If a backup's pin is still present, then no leader has started to
 * delete anything since the pin was set.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { CommandOf } from "./commands.ts";

/** The maximum number of backups that can pin one partition at a time. */
const MAX_PINS = 64;

const storedState = t.record({
  pins: t.list(t.record({ backupId: t.token, untilMs: t.whole })),
  restoredTo: t.whole,
  sparseTo: t.whole,
});

export class BackupState {
  /** The log append time at which each pin expires, by backup id. */
  private readonly pins = new Map<string, number>();
  /** The end offset after the last write of a restore, or 0 if there was none. */
  restoredTo = 0;
  /** The offset below which restored batches may contain offsets without a message. */
  sparseTo = 0;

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
    for (const [backupId, untilMs] of this.pins) if (untilMs < timeMs) this.pins.delete(backupId);
  }

  postponePins(stepMs: number): void {
    for (const [backupId, untilMs] of this.pins) this.pins.set(backupId, untilMs + stepMs);
  }

  /** Sets, renews or releases a pin. Throws `overloaded` if the partition has too many pins. */
  pin({ backupId, pinMs, isRenewal }: CommandOf<"pin">, timeMs: number): void {
    if (pinMs === 0) return void this.pins.delete(backupId);
    if (!this.pins.has(backupId)) {
      if (isRenewal) return;
      this.expirePins(timeMs);
      if (this.pins.size >= MAX_PINS) {
        const reason = `${MAX_PINS} other backups have pinned it`;
        throw new TrilogError("overloaded", `Cannot pin partition: ${reason}`);
      }
    }
    this.pins.set(backupId, timeMs + pinMs);
  }

  checksum(): number {
    return mixOf(this.restoredTo, this.sparseTo, ...this.pins.values());
  }

  store(): Packable {
    const pins = [...this.pins].map(([backupId, untilMs]) => ({ backupId, untilMs }));
    return storedState.encode({ pins, restoredTo: this.restoredTo, sparseTo: this.sparseTo });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): BackupState {
    const { pins, restoredTo, sparseTo } = storedState.decode(packed, "backup state");
    const state = Object.assign(new BackupState(), { restoredTo, sparseTo });
    for (const { backupId, untilMs } of pins) state.pins.set(backupId, untilMs);
    return state;
  }
}
