/** PURE. This module reports the servers that are short of processor time. */

import { limits } from "../../../base/limits.ts";
import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { roundedDuration } from "../../../base/text/units.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Contact, Evidence, Finding } from "../evidence.ts";
import { hasEnded } from "./outage.ts";

export const OVERLOAD_ADVICE = "Raise its CPU limit, stop other programs on its machine, or send " +
  "less. Do not restart it, because the other servers would get its load";

export function loopDelaysIn(id: string, families: readonly MetricFamily[]): Contact["loopDelays"] {
  const samplesOf = (name: string) => families.find((one) => one.name === name)?.samples ?? [];
  return [
    ...samplesOf("trilog_event_loop_delay_seconds"),
    ...samplesOf("trilog_peer_event_loop_delay_seconds"),
  ].map(({ labels, value }) => ({ server: labelOf(labels, "peer") || id, delayMs: 1_000 * value }));
}

/** A server that is too slow to return its metrics is judged by what it has told its peers. */
export function overloadOf(id: string, { contacts }: Pick<Evidence, "contacts">): Finding | null {
  const own = contacts.get(id);
  if (own === undefined || hasEnded(own.failure ?? "")) return null;
  for (const [reporter, { loopDelays, ageMs }] of [[id, own] as const, ...contacts]) {
    const delayMs = loopDelays?.find(({ server }) => server === id)?.delayMs;
    if (delayMs === undefined) continue;
    return delayMs <= limits.overloadedLoopMs ? null : {
      ...codeAndLevel("server_overloaded"),
      subject: id,
      text: `Server ${id} is short of CPU time: its event loop is ${roundedDuration(delayMs)} ` +
        "late, so it answers slowly and may refuse new messages",
      fact: `${id} reported this ${reporter === id ? "in its metrics" : `to ${reporter}`}`,
      ageMs,
      advice: OVERLOAD_ADVICE,
      command: null,
    };
  }
  return null;
}

export function explainOverloads(evidence: Pick<Evidence, "contacts">): Finding[] {
  return [...evidence.contacts.keys()].flatMap((id) => overloadOf(id, evidence) ?? []);
}
