/** This module checks that a schedule sends each tick once, in order, and never early. */

import { EFFECT_MS, type History, type Schedule, type Violation } from "./history.ts";
import type { Check } from "./safety.ts";

/** The time within which a tick is sent while no server is failing. */
const TICK_MS = 1_000;

function* ticksOf(history: History, schedule: Schedule): Generator<string> {
  const { name, everyMs, missed, set, deleted, ticks } = schedule;
  for (const [at, { tickMs, sentMs }] of ticks.entries()) {
    const isScheduled = tickMs % everyMs === 0 && tickMs >= set.fromMs && tickMs <= deleted.toMs;
    if (!isScheduled || sentMs < tickMs) yield `${name} sends the tick ${tickMs} at ${sentMs}`;
    if (tickMs <= (ticks[at - 1]?.tickMs ?? -1)) yield `${name} repeats the tick ${tickMs}`;
  }
  const firstMs = Math.ceil((set.toMs + EFFECT_MS) / everyMs) * everyMs;
  for (let tickMs = firstMs; tickMs + TICK_MS < deleted.fromMs; tickMs += everyMs) {
    const isDisturbed = history.hazards.some(({ isServerFault, fromMs, recoveredMs }) =>
      isServerFault && fromMs <= tickMs + TICK_MS && recoveredMs >= tickMs
    );
    const sentMs = ticks.find((tick) => tick.tickMs === tickMs)?.sentMs ?? Infinity;
    const deadlineMs = !isDisturbed ? tickMs + TICK_MS : missed === "all" ? deleted.toMs : Infinity;
    if (sentMs > deadlineMs) yield `${name} has not sent the tick ${tickMs} by ${deadlineMs}`;
  }
}

export const tickCheck: Check = function* (history): Generator<Violation> {
  for (const schedule of history.schedules) {
    for (const text of ticksOf(history, schedule)) yield { rule: "tick", text };
  }
};
