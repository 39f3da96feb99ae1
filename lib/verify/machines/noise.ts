/**
 * This module gives a synchronous call seeded times and random numbers, which differ at each use. A
 * machine that depends on them then fails at once, and in the same way in every run.
 */

import type { Prng } from "../../base/prng.ts";

const LATEST_MS = 4e12;

export function withNoise<T>(noise: Prng, run: () => T): T {
  const [realDate, { random }] = [Date, Math];
  const now = () => Math.floor(noise.next() * LATEST_MS);
  Object.assign(Math, { random: () => noise.next() });
  globalThis.Date = new Proxy(realDate, {
    apply: (target) => new target(now()).toString(),
    construct: (target, given, derived) =>
      Reflect.construct(target, given.length > 0 ? given : [now()], derived),
    get: (target, key) => key === "now" ? now : Reflect.get(target, key),
  });
  try {
    return run();
  } finally {
    globalThis.Date = realDate;
    Object.assign(Math, { random });
  }
}
