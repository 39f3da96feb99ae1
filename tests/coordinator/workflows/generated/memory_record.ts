/**
 * The generated handlers run against this model of a job's record, which `generated_test.ts` compares
 * with a real coordinator (`step_writes.ts`). Its state is plain data, so that Python can continue a
 * job.
 *
 * It shares no code with the record of `runJob` (`lib/client/testing/local_record.ts`), which holds
 * only the steps that have ended. These tests interrupt a job at every point, so they also need its
 * open waits, their deadlines and its unconsumed signals. The judge reads this record too, and must
 * not rely on the library that it judges.
 */

import { textOf } from "../../../../lib/base/encoding/bytes.ts";
import { stepErrorJson } from "../../../../lib/protocol/jobs/job_steps.ts";
import { FAILED } from "./judge.ts";

interface Entry {
  kind: string;
  value?: unknown;
  /** The failure of a step, in the form that a delivery has. */
  error?: { name: string; message: string; may_have_succeeded: boolean };
  /** A wait is open from its beginning until it has its answer, and no delivery shows it. */
  isOpen: boolean;
  untilMs: number | null;
}

export class MemoryRecord {
  /** The entries keep the order in which they were first written. */
  readonly entries: Record<string, Entry> = {};
  readonly messages: string[] = [];
  readonly signals: string[] = [];
  /** The number of entries that had ended when a run was last cut off. */
  interruptedAfter: number | null = null;

  get delivered(): string {
    const ended = Object.entries(this.entries).filter(([, { isOpen }]) => !isOpen);
    return JSON.stringify(
      ended.map(([name, { kind, value, error }]) => ({ name, kind, value, error })),
    );
  }

  get isInWait(): boolean {
    return Object.values(this.entries).some(({ isOpen }) => isOpen);
  }

  get openWaits(): { name: string; kind: string }[] {
    return Object.entries(this.entries).filter(([, { isOpen }]) => isOpen)
      .map(([name, { kind }]) => ({ name, kind }));
  }

  get failedSteps(): string[] {
    return Object.keys(this.entries).filter((name) => this.entries[name].error);
  }

  get steps(): Record<string, unknown> {
    const valueOf = ({ kind, value, error }) =>
      error ? FAILED : kind === "step" || kind === "cursor" ? value : null;
    return Object.fromEntries(JSON.parse(this.delivered).map((one) => [one.name, valueOf(one)]));
  }

  send(messages): void {
    this.messages.push(...messages.map(({ value }) => textOf(value)));
  }

  /** Applies a call, and returns its entry. If that is open, the job is suspended. */
  write({ kind, name, value, error, forMs, untilMs, signals, messages }, nowMs: number): Entry {
    const isNew = !(name in this.entries);
    const deadlineMs = forMs === null ? untilMs : nowMs + forMs;
    const entry = this.entries[name] ??= { kind, isOpen: true, untilMs: deadlineMs };
    const end = (value?: unknown) => Object.assign(entry, { value, isOpen: false });
    if (!entry.isOpen && kind !== "cursor") return entry;
    if (error) return Object.assign(end(), { error: stepErrorJson(error) });
    if (kind === "step" || kind === "cursor") {
      this.send(messages);
      return end(value === null ? undefined : JSON.parse(value));
    }
    if (kind === "children") {
      const results = messages.map(({ value }) => JSON.parse(textOf(value)));
      if (isNew) this.messages.push(...results);
      entry.value = results.map((result) => ({ address: "parts/0/0", state: "done", result }));
      return results.length === 0 ? end(entry.value) : entry;
    }
    const at = this.signals.findIndex((signal) => signals.includes(signal));
    if (at >= 0) return end({ name: this.signals.splice(at, 1)[0], value: "yes" });
    if ((entry.untilMs ?? Infinity) <= nowMs) return end(kind === "signal" ? null : undefined);
    if (isNew && signals.includes("late")) this.signals.push("late");
    return entry;
  }

  /** Returns the time at which a suspended job runs again, or null if nothing wakes it. */
  wake(nowMs: number): number | null {
    const wait = Object.values(this.entries).findLast(({ isOpen }) => isOpen)!;
    if (wait.kind === "children") wait.isOpen = false;
    return wait.untilMs ?? (wait.kind === "children" || this.signals.length > 0 ? nowMs : null);
  }
}
