/**
 * PURE. This module models a partition of a queue as a log. `append MESSAGE` adds a message at the
 * end and returns its offset; offsets are consecutive from 0. `read OFFSET` returns the message at
 * that offset, or null if the log is shorter. `end` returns the offset that the next message will
 * get. Every key, such as "topic/0", is a separate partition. An append that the client retries
 * with the same sequence number counts as one operation.
 */

import type { Operation } from "../history.ts";
import { canonicalText, type Value } from "../../../apps/history/values.ts";
import * as model from "./model.ts";

/**
 * A log, represented as its last message and the preceding log, so that logs share their prefixes.
 * `jump` points further back, so that any offset can be reached in logarithmic time (Myers 1983,
 * "An applicative random-access stack"). In the empty log, `before` and `jump` point to the log
 * itself.
 */
interface Log {
  /** A number that distinguishes this object from all other logs of the same model. */
  readonly number: number;
  readonly length: number;
  /** The canonical text of the last message, or "" for the empty log. */
  readonly last: string;
  readonly before: Log;
  readonly jump: Log;
}

/**
 * Returns a new model. Each check needs its own instance, because the model numbers the logs that
 * it creates.
 */
export function queueModel(): model.Model<Log> {
  let created = 0;
  const append = (log: Log, message: string): Log => {
    created += 1;
    const { jump, length } = log;
    const equalSteps = length - jump.length === jump.length - jump.jump.length;
    const jumpTarget = equalSteps && length > 0 ? jump.jump : log;
    return { number: created, length: length + 1, last: message, before: log, jump: jumpTarget };
  };
  return {
    name: "queue",
    initial: emptyLog(),
    partOf: model.keyOf,
    actionOf: (operation) => actionOf(operation, append),
    narrow: (operations) => narrowing(operations, append),
    // A state is identified by its last message and the number of the preceding log. That is
    // enough, because the search keeps only the first log that it finds with given contents, so
    // `before` has the same number whenever its contents are the same.
    textOf: ({ length, last, before }) => length === 0 ? "" : `${before.number} ${last}`,
    describe: ({ length, last }) =>
      length === 0 ? "empty" : `end ${length}, last ${model.shortened(last)}`,
  };
}

function emptyLog(): Log {
  const links: { before?: Log; jump?: Log } = {};
  const empty = Object.assign(links, { number: 0, length: 0, last: "" }) as Log;
  links.before = empty;
  links.jump = empty;
  return empty;
}

type Append = (log: Log, message: string) => Log;

function actionOf(operation: Operation, append: Append): model.Action<Log> | null {
  const { f, input, outcome, output } = operation;
  switch (f) {
    case "append": {
      if (outcome === "fail") return null;
      const message = canonicalText(input);
      if (outcome === "unknown") return model.change((log) => append(log, message));
      const offset = wholeNumber(operation, output);
      return model.change((log) => log.length === offset ? append(log, message) : null);
    }
    case "read": {
      const offset = wholeNumber(operation, input);
      if (outcome !== "ok") return null;
      if (output === null) return model.observation((log) => log.length <= offset);
      const message = canonicalText(output);
      return model.observation((log) => log.length > offset && messageAt(log, offset) === message);
    }
    case "end": {
      if (outcome !== "ok") return null;
      const end = wholeNumber(operation, output);
      return model.observation((log) => log.length === end);
    }
    default:
      throw model.unknownFunction(operation, "queue", "append, read and end");
  }
}

/**
 * The placeholder for a message whose append has an unknown outcome and that no client has read. No
 * real value has this canonical text.
 */
const UNSEEN = "unseen";

/**
 * Restricts the appends with unknown outcomes. A log changes only at its end, so every response
 * about an offset stays true. Such an append therefore cannot have taken an offset at which another
 * message was read. If the append's own message was read at some offset, the append cannot have
 * taken a different offset. All appends whose messages no client read are equivalent.
 */
function narrowing(operations: readonly Operation[], append: Append) {
  const messagesByOffset = new Map<number, Set<string>>();
  const offsetsOf = new Map<string, Set<number>>();
  const appends = new Map<string, number>();
  for (const { f, input, output, outcome } of operations) {
    const message = canonicalText(f === "append" ? input : output);
    if (f === "append") appends.set(message, (appends.get(message) ?? 0) + 1);
    const offset = f === "append" ? output : input;
    if (outcome !== "ok" || f === "end" || output === null) continue;
    entryOf(messagesByOffset, offset as number).add(message);
    entryOf(offsetsOf, message).add(offset as number);
  }
  return (operation: Operation, action: model.Action<Log>): model.Action<Log> => {
    if (operation.f !== "append" || operation.outcome !== "unknown") return action;
    const message = canonicalText(operation.input);
    const offsets = offsetsOf.get(message);
    const isSeenElsewhere = offsets !== undefined && offsets.size >= appends.get(message)!;
    const step = (log: Log) => {
      const seen = messagesByOffset.get(log.length);
      const fits = seen === undefined ? !isSeenElsewhere : seen.has(message);
      return fits ? append(log, offsets === undefined ? UNSEEN : message) : null;
    };
    return { readOnly: false, step, ...(offsets === undefined ? { kind: UNSEEN } : {}) };
  };
}

function entryOf<Key, Item>(sets: Map<Key, Set<Item>>, key: Key): Set<Item> {
  const existing = sets.get(key);
  if (existing !== undefined) return existing;
  const created = new Set<Item>();
  sets.set(key, created);
  return created;
}

/** Returns the message at an offset below the log's length. */
function messageAt(log: Log, offset: number): string {
  let at = log;
  while (at.length > offset + 1) at = at.jump.length > offset ? at.jump : at.before;
  return at.last;
}

function wholeNumber(operation: Operation, value: Value): number {
  if (Number.isSafeInteger(value) && (value as number) >= 0) return value as number;
  throw model.invalidOperation(operation, `${canonicalText(value)} is not an offset`);
}
