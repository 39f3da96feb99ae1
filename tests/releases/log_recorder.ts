/** Records the entries and snapshots that all state machines of this process receive. */

import { createHash } from "node:crypto";
import { concatBytes } from "../../lib/base/encoding/bytes.ts";
import { pack, type Packable } from "../../lib/base/encoding/msgpack.ts";
import { levelOf } from "../../lib/base/levels.ts";
import type { ApplyContext, StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { MACHINES } from "./machine_sources.ts";
import type { RecordedLog, Recording } from "./recorded_logs.ts";
import type { Load } from "./twins.ts";

/** This many entries suffice to compare the restored state, because they include a snapshot. */
const ENTRIES_AFTER_SNAPSHOT = 20;

export async function record([title, { name }, run]: Load): Promise<Recording> {
  const logs: RecordedLog[] = [];
  using stack = new DisposableStack();
  for (const [machine] of MACHINES) stack.defer(intercept(machine.name, machine.prototype, logs));
  await run();
  return [title, name, withoutRepetitions(logs)];
}

/** Adds the logs of a class's instances to `logs`, until the returned function is called. */
function intercept(name: string, prototype: StateMachine, logs: RecordedLog[]): () => void {
  const current = new WeakMap<StateMachine, RecordedLog>();
  const begin = (machine: StateMachine, snapshot: Uint8Array | null) => {
    const log: RecordedLog = [name, snapshot, []];
    logs.push(log);
    current.set(machine, log);
    return log;
  };
  const note = (machine: StateMachine, at: ApplyContext, command: Uint8Array | null) => {
    const [, , entries] = current.get(machine) ?? begin(machine, null);
    entries.push([at.index, at.term, at.timeMs, levelOf(at), command && new Uint8Array(command)]);
  };
  const { apply, applyEmptied, restore, restoreParts, preload } = prototype;
  prototype.apply = function (command, context) {
    note(this, context, command);
    return apply.call(this, command, context);
  };
  prototype.applyEmptied &&= function (this: StateMachine, context) {
    note(this, context, null);
    applyEmptied!.call(this, context);
  };
  prototype.restore = function (snapshot) {
    restore.call(this, snapshot);
    begin(this, new Uint8Array(snapshot));
  };
  prototype.restoreParts &&= function (this: StateMachine, parts) {
    const copies = Array.from(parts, (part) => part.slice());
    restoreParts!.call(this, copies);
    begin(this, new Uint8Array(concatBytes(copies)));
  };
  prototype.preload &&= function* (this: StateMachine, parts) {
    const copies = Array.from(parts, (part) => part.slice());
    const install = yield* preload!.call(this, copies) as Generator<void, () => void>;
    return () => {
      install();
      begin(this, new Uint8Array(concatBytes(copies)));
    };
  };
  return () => Object.assign(prototype, { apply, applyEmptied, restore, restoreParts, preload });
}

/**
 * The replicas of a group apply the same entries, and a restart applies them again. Of a log that
 * adds no entry to the longer ones, only a new snapshot and the entries right after it are kept.
 */
function withoutRepetitions(logs: readonly RecordedLog[]): RecordedLog[] {
  const seen = new Set<string>();
  const isNew = (value: Packable) => {
    const hash = createHash("sha256").update(pack(value)).digest("base64");
    return !seen.has(hash) && Boolean(seen.add(hash));
  };
  return logs.filter(([, , entries]) => entries.length > 0)
    .sort(([, , a], [, , b]) => b.length - a.length)
    .flatMap(([name, snapshot, entries]): RecordedLog[] => {
      const lastNew = entries.map((entry) => isNew([name, entry])).lastIndexOf(true);
      const hasNewSnapshot = snapshot !== null && isNew([name, snapshot]);
      if (lastNew >= 0) return [[name, snapshot, entries]];
      return hasNewSnapshot ? [[name, snapshot, entries.slice(0, ENTRIES_AFTER_SNAPSHOT)]] : [];
    });
}
