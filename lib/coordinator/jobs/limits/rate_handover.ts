/** This module carries the rate counters of groups and keys across a planned change of leader. */

import { type CoordinatorLeadership, monotonicTimeOf } from "../../leadership.ts";
import type { WorkGroup } from "../table/work_group.ts";
import type { FairGroups } from "../keys/fair_groups.ts";
import { keyNameOf, keyOfName } from "../keys/key_names.ts";
import type { GroupLimits } from "./group_limits.ts";
import type { PassedGroup, PassedStarts } from "./passed_rates.ts";
import { RateLimit, type Starts } from "./rate_limit.ts";

export interface RateHandoverOptions
  extends Pick<CoordinatorLeadership, "clock" | "machine" | "logTimeMs"> {
  readonly limits: GroupLimits;
  readonly fairGroups: FairGroups;
}

/** The next leader must receive the entry within one election timeout, or the transfer fails. */
const MAX_PASSED_BYTES = 256 * 1024;
/** A transfer that follows another within this time repeats it. */
const REPETITION_MS = 60_000;
// These are estimates of the encoded sizes.
const COUNTER_BYTES = 8;
const SLOT_BYTES = 8;

export class RateHandover {
  private isPassed = false;
  private last = { atMs: -Infinity, maxBytes: MAX_PASSED_BYTES };

  constructor(private readonly options: RateHandoverOptions) {}

  /** Continues the counters of the previous leader, if it has passed them on. */
  inherit(): void {
    const { machine, limits, fairGroups } = this.options;
    const passed = machine.passedRates;
    if (passed === null) return;
    const passedMs = monotonicTimeOf(this.options, passed.timeMs);
    const counterOf = (starts: PassedStarts, tokens: number) =>
      RateLimit.after(
        starts.map(({ ageMs, count }) => ({ lastMs: passedMs - ageMs, count })),
        tokens,
        passedMs,
      );
    for (const { group: name, own, keys } of passed.groups) {
      const group = machine.group(name);
      if (group === undefined || group.createdAtMs > passed.timeMs) continue;
      if (own !== null) limits.rates.set(name, counterOf(own.starts, own.milliTokens / 1_000));
      const { perKey } = group.settings;
      if (!perKey?.rate) continue;
      for (const { key, starts } of keys) {
        fairGroups.of(group)?.inherit(perKey, keyNameOf(key), counterOf(starts, perKey.rate.limit));
      }
    }
  }

  /** Must be called when a round is proposed, because that outdates the passed counters. */
  onRound(): void {
    this.isPassed = false;
  }

  /** Returns the counters for an entry of about `roomBytes` at most, unless the log has them. */
  collect(roomBytes: number): PassedGroup[] {
    const { clock, machine, fairGroups } = this.options;
    if (this.isPassed) return [];
    const atMs = clock.monotonicMs();
    // The size of the entry may be the reason why the last transfer has failed.
    const isRepeated = atMs - this.last.atMs < REPETITION_MS;
    this.last = { atMs, maxBytes: isRepeated ? this.last.maxBytes / 2 : MAX_PASSED_BYTES };
    let freeBytes = Math.min(roomBytes, this.last.maxBytes);
    // Small groups come first, and leave the rest of their equal shares to the others.
    const sizeOf = (group: WorkGroup) => fairGroups.of(group)?.bytes ?? 0;
    const groups = machine.list()
      .filter(({ settings }) => settings.rateLimit > 0 || settings.perKey?.rate)
      .sort((left, right) => sizeOf(left) - sizeOf(right));
    const passed = [];
    for (const [at, group] of groups.entries()) {
      const { counters, bytes } = this.countersOf(group, freeBytes / (groups.length - at), atMs);
      if (bytes > freeBytes || (counters.own === null && counters.keys.length === 0)) continue;
      freeBytes -= bytes;
      passed.push(counters);
    }
    this.isPassed = passed.length > 0;
    return passed;
  }

  private countersOf(group: WorkGroup, maxBytes: number, nowMs: number) {
    const { limits, fairGroups } = this.options;
    const { name, settings } = group;
    const rate = settings.rateLimit > 0 ? limits.rates.get(name) : undefined;
    rate?.available(settings, nowMs);
    const own = rate === undefined ? null : {
      milliTokens: Math.max(0, Math.floor(rate.tokens * 1_000)),
      starts: agesOf(rate.starts, nowMs),
    };
    let bytes = bytesOf(name, rate?.starts ?? []);
    const keys = [];
    for (const [key, starts] of fairGroups.of(group)?.recentStarts(nowMs) ?? []) {
      if (bytes + bytesOf(key, starts) > maxBytes) break;
      bytes += bytesOf(key, starts);
      keys.push({ key: keyOfName(key)!, starts: agesOf(starts, nowMs) });
    }
    return { counters: { group: name, own, keys }, bytes };
  }
}

function agesOf(starts: readonly Starts[], nowMs: number): PassedStarts {
  return starts.map(({ lastMs, count }) => ({ ageMs: Math.floor(nowMs - lastMs), count }));
}

function bytesOf(name: string, starts: readonly Starts[]): number {
  return COUNTER_BYTES + name.length + starts.length * SLOT_BYTES;
}
