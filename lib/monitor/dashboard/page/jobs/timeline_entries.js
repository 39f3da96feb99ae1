// PURE. This module turns the timeline of a job and its failed attempts into rows on one time axis.

import { previewOf } from "../shared/formatters.js";
import { renumbered } from "./attempts.js";
import { formatElapsed } from "./job_text.js";

const TITLES = {
  step: "Step",
  cursor: "Cursor",
  sleep: "Sleep",
  signal: "Wait",
  children: "Children",
};
const PLAIN = { text: null, value: null, until: null, children: [], isOpen: false };
const DAY_MS = 86_400_000;

export function formatLength(lengthMs) {
  if (lengthMs < 2 * DAY_MS) return formatElapsed(lengthMs / 1_000);
  return `${Number((lengthMs / DAY_MS).toFixed(1))} days`;
}

/**
 * Returns the entries, oldest first. `from` and `to` are their positions on the axis, from 0 to 1.
 * `lengthMs` is null for an event without a duration. The axis of a finished job leads from its
 * sending to its end.
 */
export function timelineEntries({ steps, signals }, job, nowMs) {
  const { errors, isFinished = false } = job;
  const entries = [
    ...steps.map((step) => entryOf(step, job, isFinished ? Date.parse(job.ended_at) : nowMs)),
    ...renumbered(errors).map(({ attempt, time, message }) => ({
      ...event(time),
      key: `failure ${attempt} ${time}`,
      kind: "failure",
      title: "Failed",
      name: `attempt ${attempt}`,
      text: previewOf({ text: message }),
    })),
    ...signals.map(({ name, value, time }) => ({
      ...event(time),
      key: `signal ${name}`,
      kind: "pending",
      title: "Signal",
      name,
      value,
      text: "Stored, and not consumed yet",
    })),
  ].sort((left, right) => left.startMs - right.startMs);
  if (isFinished) addEnds(entries, job);
  const endOf = ({ startMs, lengthMs }) => startMs + (lengthMs ?? 0);
  const firstMs = entries[0]?.startMs;
  const axisMs = Math.max(1, ...entries.map((entry) => endOf(entry) - firstMs));
  return entries.map((entry) => ({
    ...entry,
    from: (entry.startMs - firstMs) / axisMs,
    to: (endOf(entry) - firstMs) / axisMs,
  }));
}

const event = (time) => ({ ...PLAIN, startMs: Date.parse(time), lengthMs: null });

function addEnds(entries, { state, enqueued_at: sentAt, ended_at: endedAt }) {
  entries.push({ ...event(endedAt), key: "end", kind: "end", title: "Ended", name: state });
  if (sentAt === null) return;
  // The producer's clock may be ahead of the cluster's.
  const startMs = Math.min(Date.parse(sentAt), entries[0].startMs);
  entries.unshift({
    ...event(sentAt),
    startMs,
    key: "sent",
    kind: "sent",
    title: "Sent",
    name: "",
  });
}

function entryOf(step, { state, isFinished }, nowMs) {
  const { kind, name, value, children, error } = step;
  const isOpen = step.ended_at === null;
  const isSuspended = state === "suspended";
  const startMs = Date.parse(step.started_at);
  return {
    key: `step ${name}`,
    kind: error ? "failure" : kind,
    title: error ? "Failed step" : TITLES[kind],
    name,
    value,
    omittedBytes: step.omitted_bytes,
    children,
    isOpen,
    startMs,
    lengthMs: Math.max(0, (isOpen ? nowMs : Date.parse(step.ended_at)) - startMs),
    text: isOpen && isFinished ? "The job ended during this wait" : outcomeOf(step, isSuspended),
    until: isOpen && isSuspended ? step.until : null,
  };
}

/** A wait stays open after its answer has arrived, until the job runs again. */
function outcomeOf(step, isSuspended) {
  const { kind, ended_at: endedAt, signals, signal, children, error } = step;
  if (error) {
    const doubt = error.may_have_succeeded ? "An earlier attempt may have succeeded. " : "";
    return `${doubt}${error.name}: ${error.message}`;
  }
  if (kind === "step" || kind === "cursor") return null;
  if (kind === "children") {
    const counts = [...Map.groupBy(children, ({ state }) => state ?? "open")];
    return counts.map(([state, { length }]) => `${length.toLocaleString("en")} ${state}`)
      .join(", ") || "No children";
  }
  if (endedAt !== null) {
    return kind === "sleep" ? null : signal === null ? "Timed out" : `Received ${signal}`;
  }
  if (!isSuspended) return "Ends when the job runs again";
  return kind === "sleep" ? "Sleeps" : `Waits for ${signals.join(" or ")}`;
}
