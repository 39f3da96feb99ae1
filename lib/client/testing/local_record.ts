/** This module keeps the steps of a job in memory, in place of a coordinator's job record. */

import { utf8Length } from "../../base/encoding/bytes.ts";
import { optionalJsonText, serializeJson } from "../../base/encoding/json_text.ts";
import { groupedNumber } from "../../base/text/units.ts";
import { FAILURES_CURSOR } from "../workflows/deferred_failures.ts";
import { CODES_CURSOR } from "../workflows/failure_codes.ts";
import { isLibraryEntry } from "../../protocol/jobs/library_entries.ts";
import { jsonOf, parsedJson } from "../jobs/job_json.ts";
import type { StepFailure } from "../workflows/step_error.ts";
import type { ValueOptions } from "../values/value_options.ts";
import {
  DEFAULTS_CURSOR,
  MAX_RECORD_BYTES,
  MAX_STEPS,
  RESERVED_SHARE,
  stepErrorJson,
  type StepKind,
} from "../../protocol/jobs/job_steps.ts";
import { MAX_JOB_VALUES_BYTES, MAX_UNMOVED_VALUE_BYTES } from "../../protocol/jobs/large_values.ts";
import { recordLimitText, roomAdvice, STEP_BYTES } from "../../protocol/jobs/record_limit.ts";
import type { StepCall } from "../workflows/step_host.ts";

export const OWN_CURSORS: readonly string[] = [DEFAULTS_CURSOR, FAILURES_CURSOR, CODES_CURSOR];

interface StoredEntry {
  readonly kind: StepKind;
  readonly value: string | null;
  readonly bytes: number;
  readonly error: StepFailure | null;
}

function bytesOfName(name: string): number {
  return STEP_BYTES + utf8Length(name);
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
        .filter(([name, { kind }]) => !isLibraryEntry({ name, kind }))
        .map(([name, { value }]) => [name, parsedJson(value, this.options)]),
    );
  }

  get failures(): Record<string, StepFailure> {
    const { codes } = this;
    return Object.fromEntries(
      [...this.ended].flatMap(([name, { error }]) =>
        error === null
          ? []
          : [[name, codes.has(name) ? { ...error, code: codes.get(name) } : error]]
      ),
    );
  }

  private get codes(): Map<string, StepFailure["code"]> {
    return new Map(JSON.parse(this.ended.get(CODES_CURSOR)?.value ?? "[]"));
  }

  presetFailure(name: string, { code, ...failure }: StepFailure): void {
    if (code !== undefined) {
      this.set(CODES_CURSOR, "cursor", JSON.stringify([...this.codes.set(name, code)]));
    }
    this.set(name, "step", null, failure);
  }

  set(name: string, kind: StepKind, value: string | null, error: StepFailure | null = null): void {
    this.ended.set(name, { kind, value, error, bytes: utf8Length(value ?? "") });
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

  /** Returns the limit that a step would exceed, or null. A server counts a little more. */
  exceededLimitOf({ kind, name, value }: Pick<StepCall, "kind" | "name" | "value">): string | null {
    if (!this.ended.has(name) && this.ended.size >= MAX_STEPS) {
      return `a job has at most ${groupedNumber(MAX_STEPS)} steps`;
    }
    const sizes = [...this.ended].filter(([other, step]) => other !== name && step.kind === "step")
      .map(([, step]) => step.bytes);
    const bytes = utf8Length(value ?? "");
    if (kind === "step") sizes.push(bytes);
    if (sizes.reduce((sum, size) => sum + size, 0) > MAX_JOB_VALUES_BYTES) {
      return `the steps of a job have at most ${groupedNumber(MAX_JOB_VALUES_BYTES)} bytes`;
    }
    const ownBytes = kind === "step" ? Math.min(bytes, MAX_UNMOVED_VALUE_BYTES) : bytes;
    if (this.bytesWithout(name) + bytesOfName(name) + ownBytes <= MAX_RECORD_BYTES) return null;
    const advice = roomAdvice(true);
    return `${recordLimitText(MAX_RECORD_BYTES, false)}. ${advice}`;
  }

  /** Counts the result or the error of a child, or returns false if a server would omit it. */
  reserveForChild(text: string): boolean {
    const bytes = utf8Length(text);
    const room = MAX_RECORD_BYTES * (1 - RESERVED_SHARE) - this.bytesWithout(null);
    if (bytes > Math.max(0, room)) return false;
    this.bytesOfChildren += bytes;
    return true;
  }

  /** Returns the size of the record, once a server has moved the values of its steps to the disk. */
  private bytesWithout(name: string | null): number {
    let bytes = this.bytesOfChildren + this.lifetimeBytes;
    for (const [other, step] of this.ended) {
      if (other === name) continue;
      bytes += bytesOfName(other);
      if (step.kind === "children") continue;
      bytes += step.kind === "step" ? Math.min(step.bytes, MAX_UNMOVED_VALUE_BYTES) : step.bytes;
    }
    return bytes;
  }
}
