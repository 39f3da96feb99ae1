/** This module finds in a program the mistakes that docs/jobs/steps.md and the known limits list. */

import { flattened, isParallel, isRace, type Part, partsOf } from "./programs.ts";

export const MISTAKES = {
  refused: "a call that the library refuses",
  sendBesideCursorLoop: "job.send in parallel with a loop that saves a cursor",
  sendBehindLimiter: "job.send behind a limiter, beside other steps",
} as const;
export type Mistake = keyof typeof MISTAKES;

function has(part: Part, matches: (part: Part) => boolean): boolean {
  return flattened(part).some(matches);
}

function sendsBehindLimiter(part: Part): boolean {
  return (part.kind === "send" || part.kind === "step" && part.send === "job") &&
    part.detour !== null;
}

function isLoop({ kind }: Part): boolean {
  return kind === "cursor";
}

function sendsOutsideSteps(part: Part): boolean {
  return part.kind === "send" || (part.kind === "cursor" && part.send === "job");
}

function hasInOrder(parts: Part[], first, second): boolean {
  return parts.some((one, at) =>
    has(one, first) &&
    parts.some((other, to) => to > at && has(other, second))
  );
}

function mistakesAt(part: Part): Mistake[] {
  const parts = partsOf(part);
  const rounds = part.kind === "loop" ? [...parts, ...parts] : parts;
  const found: Record<Mistake, boolean> = {
    refused: part.kind === "refused",
    sendBesideCursorLoop: isParallel(part) &&
      (hasInOrder(parts, isLoop, sendsOutsideSteps) ||
        hasInOrder(parts, sendsOutsideSteps, isLoop)),
    // The losers of a race are still running when the next part begins.
    sendBehindLimiter: isParallel(part) && has(part, sendsBehindLimiter) ||
      hasInOrder(rounds, isRace, sendsBehindLimiter),
  };
  return (Object.keys(found) as Mistake[]).filter((mistake) => found[mistake]);
}

export function mistakesOf(body: Part): Mistake[] {
  return [...new Set(flattened(body).flatMap(mistakesAt))];
}
