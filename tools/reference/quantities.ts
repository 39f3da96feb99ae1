/** This module writes sizes and durations for the manual, without rounding them. */

import { counted, groupedNumber } from "../../lib/base/text/units.ts";

type Units = readonly (readonly [name: string, scale: number])[];

const DAY_MS = 86_400_000;
const SIZE_UNITS: Units = [["GiB", 2 ** 30], ["MiB", 2 ** 20], ["KiB", 2 ** 10]];
const TIME_UNITS: Units = [
  ["year", 365.25 * DAY_MS],
  ["day", DAY_MS],
  ["hour", 3_600_000],
  ["minute", 60_000],
  ["second", 1_000],
];

/** Returns a size such as `16 MiB`. */
export function size(sizeBytes: number): string {
  const unit = SIZE_UNITS.find(([, scale]) => sizeBytes % scale === 0);
  if (unit === undefined) return counted(sizeBytes, "byte");
  return `${groupedNumber(sizeBytes / unit[1])} ${unit[0]}`;
}

/** Returns a duration such as `10 minutes`. */
export function time(durationMs: number): string {
  const [name, scale] = TIME_UNITS.find(([, scale]) => durationMs % scale === 0) ??
    ["millisecond", 1];
  return counted(durationMs / scale, name);
}
