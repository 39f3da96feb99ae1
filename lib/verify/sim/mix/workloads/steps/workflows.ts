/** This module generates workflows as plain data: trees of jobs with steps, waits and children. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted, formatDuration } from "../../../../../base/text/units.ts";
import type { PartKind, Settings } from "./settings.ts";

/** One thing that a handler does. Its position in the handler is its name. */
export type Part =
  /** Parallel steps, each of which sends a message to `topic` unless that is null. */
  | { readonly kind: "steps"; count: number; bytes: number; topic: string | null }
  /** A step that saves a cursor, each time with a message if there is a `topic`, and then works. */
  | { readonly kind: "cursor"; saves: number; workMs: number; topic?: string | null }
  | { readonly kind: "sleep"; forMs: number }
  | { readonly kind: "signal"; signals: readonly string[]; timeoutMs: number | null }
  | { readonly kind: "children"; children: readonly JobPlan[]; timeoutMs?: number };

export interface JobPlan {
  readonly queue: string;
  readonly key: string | null;
  /** The name of an earlier job whose id this child takes. By default its id is its own name. */
  readonly id?: string;
  readonly parts: readonly Part[];
  /** The number of times that the handler ends by making the job dead. */
  readonly rejections: number;
  /** The topic of the message that the handler sends outside its steps, or null. */
  readonly topic: string | null;
  readonly resultBytes: number;
}

export const SIGNALS = ["approved", "paid"] as const;
const MAX_DEPTH = 2;
const HOUR_MS = 3_600_000;

/** Upper bounds for what a record stores besides values. */
const BYTES = { record: 450, step: 250, child: 350, signal: 450 };

export function simpleJob(queue: string, ...parts: Part[]): JobPlan {
  return { queue, key: null, parts, rejections: 0, topic: null, resultBytes: 0 };
}

export function drawWorkflow(random: Prng, settings: Settings): JobPlan {
  return drawJob(random, settings, 0, false);
}

/** No descendant of a job with a key has one, because ordered queues refuse that. */
function drawJob(random: Prng, settings: Settings, depth: number, isUnderKey: boolean): JobPlan {
  const { queues, keys, kinds, shares, limits, maxValueBytes } = settings;
  const { name: queue, isOrdered, keySettings } = random.pick(
    !settings.hasChildQueue ? queues : depth === 0 ? queues.slice(0, -1) : queues.slice(-1),
  );
  const keyShare = isOrdered || keySettings ? 0.8 : 0.2;
  const key = !isUnderKey && random.chance(keyShare) ? random.pick(keys) : null;
  const drawChild = () => drawJob(random, settings, depth + 1, isUnderKey || key !== null);
  const parts = Array.from({ length: random.between(1, depth === 0 ? 4 : 2) }, () => {
    const kind = random.pick(kinds);
    if (kind !== "children") return drawPart(random, settings, kind);
    if (depth === MAX_DEPTH || random.chance(depth / 2)) return drawPart(random, settings, "steps");
    const length = Math.min(limits.messagesPerStep, random.pick([0, 1, 1, 2, 2, 3]));
    return { kind, children: Array.from({ length }, drawChild) };
  });
  // Most handlers that would exceed their limit of steps use all of it, or nearly all.
  if (random.chance(0.9)) { while (stepCountOf(parts) > limits.stepsPerJob) parts.shift(); }
  return {
    queue,
    key,
    parts,
    rejections: random.chance(shares.reject) ? random.pick([1, 1, 2]) : 0,
    topic: drawTarget(random, settings),
    resultBytes: random.chance(0.3) ? random.below(maxValueBytes + 1) : 0,
  };
}

function drawPart(random: Prng, settings: Settings, kind: Exclude<PartKind, "children">): Part {
  switch (kind) {
    case "steps": {
      const bytes = random.below(settings.maxValueBytes + 1);
      const count = random.between(1, settings.maxParallelSteps ?? 2);
      return { kind, count, bytes, topic: drawTarget(random, settings) };
    }
    case "cursor": {
      const [saves, workMs] = [random.between(1, 4), random.pick([0, 300, 4_000])];
      return { kind, saves, workMs, topic: drawTarget(random, settings) };
    }
    case "sleep":
      return { kind, forMs: random.pick([1, 100, 1_000, 20_000, HOUR_MS]) };
    case "signal": {
      const signals = random.chance(0.2) ? SIGNALS : [random.pick(SIGNALS)];
      return { kind, signals, timeoutMs: random.pick([null, null, 50, 1_000, HOUR_MS]) };
    }
  }
}

function drawTarget(random: Prng, { shares, targets }: Settings): string | null {
  return random.chance(shares.send) ? random.pick(targets).name : null;
}

/** Returns the time after which a part ends by itself, or null if it is no wait with a deadline. */
export function timeoutOf(part: Part): number | null {
  return part.kind === "sleep" ? part.forMs : "timeoutMs" in part ? part.timeoutMs ?? null : null;
}

export function stepCountOf(parts: readonly Part[]): number {
  const countOf = (part: Part) =>
    part.kind === "steps" ? part.count : part.kind === "cursor" ? 2 : 1;
  return parts.reduce((sum, part) => sum + countOf(part), 0);
}

/** Returns an upper bound for the size of a record with these parts and signals. */
export function maxRecordBytesOf(
  parts: readonly Part[],
  signalBytes: readonly number[],
  maxValueBytes = Infinity,
): number {
  const sizes = [
    ...signalBytes.map((bytes) => BYTES.signal + bytes),
    ...parts.flatMap((part) =>
      part.kind === "children"
        ? part.children.map(({ resultBytes }) => BYTES.child + resultBytes)
        : [part.kind === "steps" ? part.count * Math.min(part.bytes, maxValueBytes) : 0]
    ),
  ];
  return sizes.reduce((sum, bytes) => sum + bytes, BYTES.record + stepCountOf(parts) * BYTES.step);
}

export function describeJob({ queue, key, parts, rejections }: JobPlan): string {
  const texts = [...parts.map(describePart), ...rejections > 0 ? ["death"] : []];
  return `a job of ${queue}${key === null ? "" : ` with the key ${key}`} (${texts.join(", ")})`;
}

function describePart(part: Part): string {
  const timeoutMs = timeoutOf(part);
  const timeout = timeoutMs === null ? "" : ` of up to ${formatDuration(timeoutMs)}`;
  switch (part.kind) {
    case "steps":
      return counted(part.count, "step");
    case "cursor":
      return `${counted(part.saves, "save")} of a cursor`;
    case "sleep":
      return `a sleep of ${formatDuration(part.forMs)}`;
    case "signal":
      return `a wait${timeout} for ${part.signals.join(" or ")}`;
    case "children":
      return `a wait${timeout} for ${
        part.children.map(describeJob).join(" and ") || "no children"
      }`;
  }
}
