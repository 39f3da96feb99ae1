/** PURE. This module gives the entries of a record the form in which a handler replays them. */

import { type ChildEntry, isWaitKind, stepErrorJson, type WireTimeline } from "./job_steps.ts";
import type { VersionedJob } from "./job_versions.ts";

type Entry = WireTimeline["steps"][number];
type Entries = { readonly steps: readonly Entry[] } | undefined;

/** Returns the JSON of `fields` with one more field, whose value is JSON text already. */
function jsonWith(fields: object, name: string, json: string | null): string {
  const text = JSON.stringify(fields);
  return json === null ? text : `${text.slice(0, -1)},"${name}":${json}}`;
}

function childJson({ topic, partition, offset, ending }: ChildEntry): string {
  const { state, value, error, isOmitted } = ending!;
  const address = offset === null ? null : `${topic}/${partition}/${offset}`;
  return jsonWith({ address, state, error, omitted: isOmitted }, "result", value);
}

/** Returns the JSON text of what a step that has ended returns to the handler, or null for nothing. */
export function answerOf({ kind, value, signal, children }: Entry): string | null {
  if (children !== null) return `[${children.map(childJson).join(",")}]`;
  if (kind !== "signal") return value;
  return signal === null ? "null" : jsonWith({ name: signal }, "value", value);
}

/** Returns the JSON text of the list of steps that a delivery carries. */
export function deliveredSteps(record: Entries): string {
  if (record === undefined) return "[]";
  const ended = record.steps.filter(({ endedAtMs }) => endedAtMs !== null);
  const texts = ended.map((step) => {
    const { name, kind, error } = step;
    if (error === null) return jsonWith({ name, kind }, "value", answerOf(step));
    return JSON.stringify({ name, kind, error: stepErrorJson(error) });
  });
  return `[${texts.join(",")}]`;
}

export function openWaitsOf(record: Entries): VersionedJob["openWaits"] {
  return (record?.steps ?? []).flatMap(({ name, kind, endedAtMs }) =>
    endedAtMs === null && isWaitKind(kind) ? [{ name, kind }] : []
  );
}
