/** This module keeps the steps of a job in memory, in place of a coordinator's job record. */

import { utf8Length } from "../../base/encoding/bytes.ts";
import { optionalJsonText, serializeJson } from "../../base/encoding/json_text.ts";
import { groupedNumber } from "../../base/text/units.ts";
import { DEFAULTS_CURSOR } from "../queues/input_defaults.ts";
import { FAILURES_CURSOR } from "../workflows/deferred_failures.ts";
import { jsonOf, parsedJson } from "../jobs/job_json.ts";
import type { StepFailure } from "../workflows/step_error.ts";
import type { ValueOptions } from "../values/value_options.ts";
import {
  MAX_RECORD_BYTES,
  MAX_STEPS,
  RESERVED_SHARE,
  stepErrorJson,
  type StepKind,
} from "../../protocol/jobs/job_steps.ts";

export const OWN_CURSORS: readonly string[] = [DEFAULTS_CURSOR, FAILURES_CURSOR];

interface StoredEntry {
  readonly kind: StepKind;
  readonly value: string | null;
  readonly error: StepFailure | null;
}

export class LocalRecord {
  /** The steps that have ended, each with the JSON text of its value. */
  private readonly ended = new Map<string, StoredEntry>();
  private bytesOfChildren = 0;
  /** The size of the last restart's state, and of the messages for the end of the job. */
  lifetimeBytes = 0;

  constructor(private readonly options: ValueOptions) {}

  get size(): number {
    return this.ended.size;
  }

  /** The JSON text that a delivery carries. */
  get delivered(): string {
    return serializeJson(
      [...this.ended].map(([name, { kind, value, error }]) => ({
        name,
        kind,
        value: optionalJsonText(value) ?? undefined,
        error: error === null ? undefined : stepErrorJson(error),
      })),
    );
  }

  /** The values of the steps and cursors, without the waits and the failures. */
  get values(): Record<string, unknown> {
    return Object.fromEntries(
      [...this.ended].filter(([, { kind }]) => kind === "step" || kind === "cursor")
        .filter(([name, { error }]) => error === null && !OWN_CURSORS.includes(name))
        .map(([name, { value }]) => [name, parsedJson(value, this.options)]),
    );
  }

  get failures(): Record<string, StepFailure> {
    return Object.fromEntries(
      [...this.ended].flatMap(([name, { error }]) => error === null ? [] : [[name, error]]),
    );
  }

  set(name: string, kind: StepKind, value: string | null, error: StepFailure | null = null): void {
    this.ended.set(name, { kind, value, error });
  }

  clear(): void {
    this.ended.clear();
    this.bytesOfChildren = 0;
  }

  preset(kind: "step" | "cursor", values: Readonly<Record<string, unknown>>): void {
    for (const [name, value] of Object.entries(values)) {
      this.set(name, kind, jsonOf(value, `${kind} ${name}`, undefined, this.options));
    }
  }

  /** Returns the limit that a step would exceed, or null. A server also counts some overhead. */
  exceededLimitOf(name: string, value: string | null): string | null {
    if (!this.ended.has(name) && this.ended.size >= MAX_STEPS) {
      return `a job has at most ${groupedNumber(MAX_STEPS)} steps`;
    }
    if (this.bytesWithout(name) + utf8Length(value ?? "") <= MAX_RECORD_BYTES) return null;
    return `the steps of a job have at most ${groupedNumber(MAX_RECORD_BYTES)} bytes`;
  }

  /** Counts the result or the error of a child, or returns false if a server would omit it. */
  reserveForChild(text: string): boolean {
    const bytes = utf8Length(text);
    const room = MAX_RECORD_BYTES * (1 - RESERVED_SHARE) - this.bytesWithout(null);
    if (bytes > Math.max(0, room)) return false;
    this.bytesOfChildren += bytes;
    return true;
  }

  private bytesWithout(name: string | null): number {
    let bytes = this.bytesOfChildren + this.lifetimeBytes;
    for (const [other, step] of this.ended) {
      if (other !== name && step.kind !== "children") bytes += utf8Length(step.value ?? "");
    }
    return bytes;
  }
}
