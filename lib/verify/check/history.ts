/**
 * PURE. This module reads histories. A history lists the requests of clients and their responses as
 * events in real-time order. The checker uses only that order; timestamps are for display.
 */

import { TrilogError } from "../../base/errors.ts";
import { withNewlines } from "../../base/text/text_encoding.ts";
import { errorReason } from "../../base/async/failures.ts";
import type { HistoryEvent, Operation } from "../../apps/history/history_event.ts";
import { detectForm, formReaders, type HistoryForm } from "./history_forms.ts";
import { canonicalText, isList, malformed, type Value } from "../../apps/history/values.ts";

export type { Operation };

export interface History {
  readonly form: HistoryForm;
  readonly operations: readonly Operation[];
}

/**
 * Reads a history in any of the three formats, which it detects from the beginning of the text.
 * Throws `malformed` with the number of the first line that cannot be parsed or that contradicts
 * earlier lines.
 */
export function readHistory(input: string): History {
  const text = withNewlines(input);
  const form = detectForm(text);
  const builder = new OperationBuilder();
  for (const { line, read } of formReaders[form](text)) {
    try {
      const event = read();
      if (event !== null) builder.add(event);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
      throw malformed(`line ${line}: ${errorReason(thrown)}`);
    }
  }
  const { operations } = builder;
  return { form, operations: form === "json" ? operations : withKeysExtracted(operations) };
}

/**
 * Builds the operations from events in memory. Throws `malformed` if the events contradict each
 * other.
 */
export function operationsOf(events: readonly HistoryEvent[]): Operation[] {
  const builder = new OperationBuilder();
  for (const event of events) builder.add(event);
  return builder.operations;
}

/** Matches each response with its invocation. */
class OperationBuilder {
  readonly operations: Operation[] = [];
  /** For each process, the number of the operation that is waiting for its response. */
  private readonly pendingByProcess = new Map<string, number>();
  private position = 0;

  add(event: HistoryEvent): void {
    if (event.type === "invoke") this.invoke(event);
    else this.complete(event);
    this.position += 1;
  }

  private invoke({ process, f, key, value, timeMs }: HistoryEvent): void {
    const pendingNumber = this.pendingByProcess.get(process);
    if (pendingNumber !== undefined) {
      const other = this.operations[pendingNumber].f;
      throw malformed(`process ${process} invokes ${f} before its ${other} is answered`);
    }
    this.pendingByProcess.set(process, this.operations.length);
    this.operations.push({
      number: this.operations.length,
      process,
      f,
      key,
      input: value,
      outcome: "unknown",
      output: null,
      error: null,
      calledAt: this.position,
      returnedAt: null,
      calledMs: timeMs,
      returnedMs: null,
    });
  }

  private complete({ process, type, f, key, value, timeMs, error }: HistoryEvent): void {
    const number = this.pendingByProcess.get(process);
    if (number === undefined) {
      throw malformed(`process ${process} has a response to ${f} without an invocation`);
    }
    const operation = this.operations[number];
    if (operation.f !== f) {
      throw malformed(`process ${process} invoked ${operation.f}, but the response is to ${f}`);
    }
    if (key !== null && operation.key !== key) {
      throw malformed(
        `process ${process} invoked key ${operation.key}, but the response is for key ${key}`,
      );
    }
    this.pendingByProcess.delete(process);
    const isOutcomeKnown = type === "ok" || type === "fail";
    this.operations[number] = {
      ...operation,
      outcome: isOutcomeKnown ? type : "unknown",
      output: type === "ok" ? value : null,
      error,
      returnedAt: isOutcomeKnown ? this.position : null,
      returnedMs: isOutcomeKnown ? timeMs : null,
    };
  }
}

type Pair = readonly [key: Value, value: Value];

/**
 * Moves the key out of each operation's value, or returns the operations unchanged if some value is
 * not a pair. Jepsen's `independent` workloads test many objects at once, and write every value as
 * `[key value]`. A history does not say whether it comes from such a workload. The values show it,
 * because in other workloads a read is invoked with nil instead of a pair.
 */
function withKeysExtracted(operations: readonly Operation[]): readonly Operation[] {
  const isIndependent = operations.every(({ f, key, input, outcome, output }) => {
    if (key !== null || !isPair(input) || (f === "cas" && !isPair(input[1]))) return false;
    return outcome !== "ok" || (isPair(output) && keyText(output) === keyText(input));
  });
  if (!isIndependent) return operations;
  return operations.map((operation) => {
    const [, output] = isPair(operation.output) ? operation.output : [null, null];
    const input = operation.input as Pair;
    return { ...operation, key: keyText(input), input: input[1], output };
  });
}

function isPair(value: Value): value is Pair {
  return isList(value) && value.length === 2;
}

function keyText([key]: Pair): string {
  return typeof key === "string" ? key : canonicalText(key);
}
