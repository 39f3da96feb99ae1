/**
 * PURE. This module parses and formats numbers (`10,001`), durations (`500ms`, `5min`, `1h 30m`)
 * and sizes (`64KiB`, `10 GB`).
 */

const DURATION_UNITS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 7 * 86_400_000,
};

/** Alternative spellings, in lower case and in the singular. */
const DURATION_WORDS: Readonly<Record<string, string>> = {
  msec: "ms",
  millisecond: "ms",
  sec: "s",
  second: "s",
  min: "m",
  minute: "m",
  hr: "h",
  hour: "h",
  day: "d",
  week: "w",
};

/** The size units in lower case. A single letter means a power of 1024, as in the GNU tools. */
const SIZE_UNITS: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  byte: 1,
  ...sizesOf("k", 1),
  ...sizesOf("m", 2),
  ...sizesOf("g", 3),
  ...sizesOf("t", 4),
};

function sizesOf(letter: string, power: number): Record<string, number> {
  const binary = 1024 ** power;
  return { [letter]: binary, [`${letter}ib`]: binary, [`${letter}b`]: 1000 ** power };
}

const QUANTITY = /^(\d+(?:\.\d+)?)\s*([A-Za-z]*)$/;
/** Matches a number with thousands separators, such as `10,001`. */
const GROUPED = /^\d{1,3}(?:,\d{3})+(?!\d)/;

/** Removes thousands separators. */
export function withoutSeparators(text: string): string {
  return text.replace(GROUPED, (digits) => digits.replaceAll(",", ""));
}

/**
 * Parses `500ms`, `1.5s`, `5min`, `1h30m`, `1w` or `0` as milliseconds. Returns null for invalid
 * text.
 */
export function parseDuration(text: string): number | null {
  if (text === "0") return 0;
  const parts = text.trim().match(/[\d.,]+\s*[A-Za-z]+|\S+/g) ?? [];
  let sumMs = 0;
  let previousUnit = Infinity;
  for (const part of parts) {
    const [, number, word] = QUANTITY.exec(withoutSeparators(part)) ?? [];
    const unit = durationUnit(word ?? "");
    // Units must be in descending order without repeats, because "5m 1h" is probably a typo.
    if (unit === undefined || unit >= previousUnit) return null;
    previousUnit = unit;
    sumMs += Number(number) * unit;
  }
  return parts.length === 0 ? null : wholeNumber(sumMs);
}

function durationUnit(word: string): number | undefined {
  if (Object.hasOwn(DURATION_UNITS, word)) return DURATION_UNITS[word];
  const singular = word.toLowerCase().replace(/(?<=..)s$/, "");
  return Object.hasOwn(DURATION_WORDS, singular)
    ? DURATION_UNITS[DURATION_WORDS[singular]]
    : undefined;
}

/** Parses `4096`, `64KiB`, `1.46 GiB`, `10MB` or `10G` as bytes. Returns null for invalid text. */
export function parseSize(text: string): number | null {
  const [, number, word] = QUANTITY.exec(withoutSeparators(text.trim())) ?? [];
  const name = (word ?? "").toLowerCase().replace(/(?<=byte)s$/, "");
  if (number === undefined || !Object.hasOwn(SIZE_UNITS, name)) return null;
  const bytes = Number(number) * SIZE_UNITS[name];
  // A fraction of a large unit is rounded, but a fraction of a byte is a mistake.
  return wholeNumber(SIZE_UNITS[name] === 1 ? bytes : Math.round(bytes));
}

/**
 * Returns the value as a safe integer, or null if it is not one. Rounding only removes the
 * floating-point error of fractions such as 1.1.
 */
function wholeNumber(exact: number): number | null {
  const whole = Math.round(exact);
  return Math.abs(exact - whole) > 1e-6 || !Number.isSafeInteger(whole) ? null : whole;
}

/** Returns the shortest exact form that {@link parseDuration} accepts, rounded to 1 ms. */
export function formatDuration(durationMs: number): string {
  const whole = Math.round(durationMs);
  for (const unit of ["d", "h", "m", "s"]) {
    const scale = DURATION_UNITS[unit];
    if (whole >= scale && whole % scale === 0) return `${whole / scale}${unit}`;
  }
  return `${whole}ms`;
}

/** Returns the shortest exact form that {@link parseSize} accepts. */
export function formatSize(sizeBytes: number): string {
  for (const unit of ["TiB", "GiB", "MiB", "KiB"]) {
    const scale = SIZE_UNITS[unit.toLowerCase()];
    if (sizeBytes >= scale && sizeBytes % scale === 0) return `${sizeBytes / scale}${unit}`;
  }
  return `${sizeBytes}B`;
}

/** Formats a size for display, rounded to three digits, such as `1.46GiB`. */
export function roundedSize(sizeBytes: number): string {
  for (const unit of ["TiB", "GiB", "MiB", "KiB"]) {
    const scale = SIZE_UNITS[unit.toLowerCase()];
    if (sizeBytes >= scale) return `${threeDigits(sizeBytes / scale)}${unit}`;
  }
  return `${Math.round(sizeBytes)}B`;
}

/** Formats a rounded duration for display, such as `0.42ms`, `1.24s`, `5h 7m` or `90d 0h`. */
export function roundedDuration(durationMs: number): string {
  if (durationMs < 1_000) return `${threeDigits(durationMs)}ms`;
  if (durationMs < 60_000) return `${threeDigits(durationMs / 1_000)}s`;
  const seconds = Math.round(durationMs / 1_000);
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m ${seconds % 60}s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 48 * 60) return `${Math.floor(minutes / 60)}h ${minutes % 60}m`;
  const hours = Math.round(minutes / 60);
  return `${Math.floor(hours / 24)}d ${hours % 24}h`;
}

/** Formats an integer with thousands separators, such as `1,234,567`. */
export function groupedNumber(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ",");
}

function threeDigits(value: number): string {
  const digits = value >= 100 ? 0 : value >= 10 ? 1 : 2;
  return String(Number(value.toFixed(digits)));
}

/** Formats a count with its noun, such as `1 broker` or `2 brokers`. */
export function counted(count: number, noun: string): string {
  return `${groupedNumber(count)} ${noun}${count === 1 ? "" : "s"}`;
}
