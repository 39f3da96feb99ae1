/** This module turns what a command prints into the result and the progress of its job. */

import { textOf } from "../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { describeInvalidJson } from "../../base/encoding/json.ts";
import { compactJson, JsonText } from "../../base/encoding/json_text.ts";
import { jsonOf } from "../../client/jobs/job_json.ts";
import { MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";

export const RESULT_FORMATS = ["text", "json", "none"] as const;
export type ResultFormat = typeof RESULT_FORMATS[number];

/** A line of standard error that starts with this text reports progress. */
const PROGRESS_PREFIX = "trilog-progress:";

/** How an error names the bytes that were meant as a result, and what it advises. */
export interface ResultSource {
  readonly name: string;
  readonly advice: string;
}

export const COMMAND_OUTPUT: ResultSource = {
  name: "the command's output",
  advice: "Print other output to standard error",
};

/**
 * Returns the result for output that the user has not asked to store with `--result`. The work is
 * done, so output that cannot be stored is omitted, and `warn` is told why.
 */
export function optionalResultOf(
  output: Uint8Array,
  format: ResultFormat,
  source: ResultSource,
  warn: (text: string) => void,
): unknown {
  try {
    return resultOf(output, format, source);
  } catch (thrown) {
    return void warn(`succeeded, but has no result. ${toTrilogError(thrown).message}`);
  }
}

/** Returns the result for some output, or undefined if it is empty. Throws if it cannot be stored. */
export function resultOf(output: Uint8Array, format: ResultFormat, source: ResultSource): unknown {
  const refusal = (reason: string) =>
    new TrilogError(
      "invalid_argument",
      `Cannot store ${source.name} as the job's result: ${reason}. ` +
        `${source.advice}, or run the worker with --result none`,
    );
  if (output.length === 0) return undefined;
  if (output.length > MAX_RESULT_BYTES) throw refusal(`it has more than ${MAX_RESULT_BYTES} bytes`);
  let text: string;
  let result: unknown;
  try {
    result = text = textOf(output);
  } catch {
    throw refusal("it is not UTF-8");
  }
  try {
    if (format === "json") result = compacted(text.replace(/^\uFEFF/, ""));
  } catch {
    throw refusal(`it is ${describeInvalidJson(text)}`);
  }
  jsonOf(result, `${source.name} as the job's result`, MAX_RESULT_BYTES);
  return result;
}

/** Returns the progress that a line reports, as JSON or else as text, or undefined for other lines. */
export function progressOf(line: string): unknown {
  if (!line.startsWith(PROGRESS_PREFIX)) return undefined;
  const text = line.slice(PROGRESS_PREFIX.length).trim();
  try {
    return compacted(text);
  } catch {
    return text;
  }
}

/** Throws a `SyntaxError` if the text is not JSON. */
function compacted(text: string): JsonText {
  JSON.parse(text);
  return new JsonText(compactJson(text));
}

export function withoutProgress(errorOutput: string): string {
  return errorOutput.split("\n").filter((line) => !line.startsWith(PROGRESS_PREFIX)).join("\n");
}
