/**
 * PURE. Histories: what clients asked of a system, what they were answered, and in which order. The
 * order of the events is the order of real time; times are only shown.
 */

import { TrilogError } from "../../base/errors.ts";
import { withNewlines } from "../../base/text_encoding.ts";
import type { HistoryEvent, Operation } from "./history_event.ts";
import { detectForm, formReaders, type HistoryForm } from "./history_forms.ts";
import { canonicalText, isList, malformed, type Value } from "./values.ts";

export type { Operation };

export interface History {
  readonly form: HistoryForm;
  readonly operations: readonly Operation[];
}

/**
 * Reads a history in any of the three forms; its beginning shows which. Throws `malformed`
 * with the number of the line that cannot be read or that contradicts those before it.
 */
export function readHistory(given: string): History {
  const text = withNewlines(given);
  const form = detectForm(text);
  const builder = new OperationBuilder();
  for (const { line, read } of formReaders[form](text)) {
    try {
      const event = read();
      if (event !== null) builder.add(event);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
      const state = thrown.message.replace(/^Cannot [^:]*: /, "");
      throw malformed(`line ${line}: ${state}`);
    }
  }
  const { operations } = builder;
  return { form, operations: form === "json" ? operations : withKeysApart(operations) };
}

/** The operations of events that are in memory; throws `malformed` where they contradict. */
export function operationsOf(events: readonly HistoryEvent[]): Operation[] {
  const builder = new OperationBuilder();
  for (const event of events) builder.add(event);
  return builder.operations;
}

/** Joins each answer to its invocation. */
class OperationBuilder {
  readonly operations: Operation[] = [];
  /** Numbers of the operations that wait for their answers, by process. */
  private readonly open = new Map<string, number>();
  private position = 0;

  add(event: HistoryEvent): void {
    if (event.type === "invoke") this.invoke(event);
    else this.complete(event);
    this.position += 1;
  }

  private invoke({ process, f, key, value, timeMs }: HistoryEvent): void {
    const waiting = this.open.get(process);
    if (waiting !== undefined) {
      const other = this.operations[waiting].f;
      throw malformed(`process ${process} invokes ${f} before its ${other} is answered`);
    }
    this.open.set(process, this.operations.length);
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
    const number = this.open.get(process);
    if (number === undefined) {
      throw malformed(`process ${process} has an answer to ${f} that it did not invoke`);
    }
    const operation = this.operations[number];
    if (operation.f !== f) {
      throw malformed(`process ${process} invoked ${operation.f}, the answer is to ${f}`);
    }
    if (key !== null && operation.key !== key) {
      throw malformed(`process ${process} invoked key ${operation.key}, answered is ${key}`);
    }
    this.open.delete(process);
    const known = type === "ok" || type === "fail";
    this.operations[number] = {
      ...operation,
      outcome: known ? type : "unknown",
      output: type === "ok" ? value : null,
      error,
      returnedAt: known ? this.position : null,
      returnedMs: known ? timeMs : null,
    };
  }
}

type Pair = readonly [key: Value, value: Value];

/**
 * The operations with their keys apart, or as they are where some value is no pair. Jepsen's
 * `independent` workloads test many objects at once, and every value is `[key value]`. Nothing in the
 * history says so, but the values do: a plain read is invoked with nil.
 */
function withKeysApart(operations: readonly Operation[]): readonly Operation[] {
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
