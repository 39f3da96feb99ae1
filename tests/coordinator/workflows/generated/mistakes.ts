/** This module finds in a program the mistakes that docs/jobs/step-details.md lists. */

import { flattened, isParallel, isRace, isWait, type Part, partsOf } from "./programs.ts";

export const MISTAKES = {
  refused: "a call that the library refuses",
  sendInCursorLoop: "job.send between two saves",
  sendBehindLimiter: "job.send behind a limiter, beside other steps",
  limiterBesideWait: "a limiter around a step, beside a wait",
  limiterInRace: "a limiter around a step, in a race",
} as const;
export type Mistake = keyof typeof MISTAKES;

function has(part: Part, matches: (part: Part) => boolean): boolean {
  return flattened(part).some(matches);
}

function isLimit({ kind }: Part): boolean {
  return kind === "limit";
}

function sendsBehindLimiter(part: Part): boolean {
  return (part.kind === "send" || part.kind === "step" && part.send === "job") &&
    part.detour !== null;
}

function hasPair(parts: Part[], first, second, { isOrdered = false } = {}): boolean {
  return parts.some((one, at) =>
    has(one, first) &&
    parts.some((other, to) => (isOrdered ? to > at : to !== at) && has(other, second))
  );
}

function mistakesAt(part: Part): Mistake[] {
  const parts = partsOf(part);
  const rounds = part.kind === "loop" ? [...parts, ...parts] : parts;
  const found: Record<Mistake, boolean> = {
    refused: part.kind === "refused",
    sendInCursorLoop: part.kind === "cursor" && part.send === "job",
    // The losers of a race are still running when the next part begins.
    sendBehindLimiter: isParallel(part) && has(part, sendsBehindLimiter) ||
      hasPair(rounds, isRace, sendsBehindLimiter, { isOrdered: true }),
    limiterBesideWait: isParallel(part) && hasPair(parts, isLimit, isWait),
    limiterInRace: isRace(part) && has(part, isLimit),
  };
  return (Object.keys(found) as Mistake[]).filter((mistake) => found[mistake]);
}

export function mistakesOf(body: Part): Mistake[] {
  return [...new Set(flattened(body).flatMap(mistakesAt))];
}
