/**
 * This module judges the workload `store`. One watcher, the recorder, follows all keys, and its
 * changes are the order in which the writes took effect. Each call must fit into that order between
 * its request and its response. A change that the recorder has missed makes some call fit nowhere.
 */

import type { MixWorld } from "../../world.ts";
import { lossOfKeys } from "./errors.ts";
import type { Change, Entry, Operation, SetOperation, Watch } from "./records.ts";

/** The allowance for the drift of clocks when an age is compared with a time to live. */
const DRIFT_MS = 100;

type State = ReadonlyMap<string, Entry>;

function textOf({ kind, key, call }: Operation): string {
  const result = call.error?.code ?? JSON.stringify(call.value);
  return `${kind} ${key} from ${call.startMs} to ${call.endMs} ms, with the result ${result},`;
}

function entriesText(entries: readonly (Entry | undefined)[]): string {
  return entries.map((one) => one && `${one.key}=${one.value}@${one.revision}`).join();
}

export class StoreJudge {
  constructor(
    private readonly world: MixWorld,
    private readonly operations: readonly Operation[],
  ) {}

  audit(recordings: readonly Watch[], watches: readonly Watch[]): void {
    for (const recording of recordings) {
      this.checkDurability(recording);
      const states = this.replay(recording);
      this.checkOrder(recording, states);
      for (const watch of watches) this.checkWatch(recording, watch);
    }
    for (const watch of [...recordings, ...watches]) this.checkEnd(watch);
  }

  private writeOf({ key, value }: Entry): SetOperation | undefined {
    return this.operations.find((one): one is SetOperation =>
      one.kind === "set" && one.key === key && one.value === value
    );
  }

  /** Returns the writes to a key that may have taken effect. */
  private possibleWrites(key: string) {
    return this.operations.filter((one) => one.kind !== "get" && one.kind !== "list")
      .filter((one) => one.key === key && one.call.outcome !== "refused");
  }

  /** Checks that the list with which a recording begins lacks no write that no loss has undone. */
  private checkDurability({ list }: Watch): void {
    const { judge, history } = this.world;
    for (const write of this.operations) {
      const { kind, key, call: { outcome, startMs, endMs } } = write;
      if ((kind !== "set" && kind !== "delete") || outcome !== "done" || endMs > list.startMs) {
        continue;
      }
      const entry = list.value!.entries.find((one) => one.key === key);
      const later = this.possibleWrites(key).filter(({ call }) => call.effectUntilMs >= startMs);
      const isKept = entry === undefined
        ? later.some((one) => one.kind === "delete" || one.ttlMs !== undefined)
        : later.some((one) => one === this.writeOf(entry));
      if (isKept) continue;
      judge.requireExcuse(
        lossOfKeys(history, [startMs, endMs], list.endMs)?.excuse ?? null,
        "An acknowledged write is durable",
        () => `${textOf(write)} was undone by ${list.endMs} ms`,
      );
    }
  }

  /** Checks each change by itself, and returns the state before each one and after the last. */
  private replay({ list, changes }: Watch): State[] {
    const { judge } = this.world;
    const states: State[] = [new Map(list.value!.entries.map((entry) => [entry.key, entry]))];
    const values = new Set(list.value!.entries.map(({ value }) => value));
    let { revision } = list.value!;
    for (const change of changes) {
      const state = new Map(states.at(-1));
      const before = state.get(change.key);
      const text = () => `${change.type} ${entriesText([change])} after ${entriesText([before])}`;
      judge.require(change.revision > revision, "Each change has a higher revision", text);
      revision = change.revision;
      if (change.type === "set") {
        const write = this.writeOf(change);
        judge.require(write?.call.outcome !== "refused", "A refused call has no effect", text);
        judge.require(
          !!write && !values.has(change.value),
          "A write takes effect at most once",
          text,
        );
        const holds = (write?.ifRevision ?? before?.revision ?? 0) === (before?.revision ?? 0);
        judge.require(holds, "A write takes effect only if its condition holds", text);
        values.add(change.value);
        state.set(change.key, change);
      } else {
        const isExplained = before !== undefined &&
          (change.type === "expire"
            ? judge.tolerates(
              this.earliestExpiry(before, before.revision > list.value!.revision) - change.seenMs,
              DRIFT_MS,
            )
            : this.mayBeDeleted(before, changes, change));
        const promise = change.type === "expire"
          ? "No key expires before its time to live has passed"
          : "A key is deleted only by a call, and at most once by each";
        judge.require(isExplained, promise, text);
        state.delete(change.key);
      }
      states.push(state);
    }
    return states;
  }

  private mayBeDeleted(
    { key, revision }: Entry,
    changes: readonly Change[],
    last: Change,
  ): boolean {
    const calls = this.possibleWrites(key)
      .filter((one) => one.kind === "delete" && one.call.value?.existed !== false);
    const deletions = changes
      .filter((one) => one.type === "delete" && one.key === key && one.revision <= last.revision);
    return deletions.length <= calls.length &&
      calls.some(({ ifRevision = revision }) => ifRevision === revision);
  }

  /** `isWhole` is whether no loss can have undone a renewal of the entry. */
  private earliestExpiry(entry: Entry, isWhole: boolean): number {
    const write = this.writeOf(entry)!;
    const candidates = this.possibleWrites(entry.key).filter((one) =>
      one === write || (one.kind === "renew" && one.call.effectUntilMs >= write.call.startMs &&
        (!isWhole || (one.call.value?.revision ?? entry.revision) === entry.revision))
    );
    const renewals = candidates.filter((one) =>
      isWhole && one !== write && one.call.outcome === "done"
    );
    const isReplaced = (one: Operation) =>
      renewals.some(({ call }) => one === write || call.startMs > one.call.effectUntilMs);
    const expiries = candidates.filter((one) => !isReplaced(one))
      .map(({ call, ttlMs = Infinity }) => call.startMs + ttlMs);
    return Math.min(...expiries);
  }

  /**
   * Gives each call the earliest position in the changes that fits its result, and that is not before
   * the position of a call that had ended before it began.
   */
  private checkOrder(recording: Watch, states: readonly State[]): void {
    const { list, completeMs } = recording;
    const { history, judge } = this.world;
    const calls = this.operations.filter(({ call }) =>
      call.startMs >= list.endMs && call.endMs < completeMs &&
      !judge.accepts(lossOfKeys(history, [list.startMs, Infinity], call.endMs)?.excuse) &&
      (call.outcome === "done" || ["revision_differs", "no_such_key"].includes(call.error!.code))
    ).sort((left, right) => left.call.endMs - right.call.endMs);
    const positions = new Map<Operation, number>();
    for (const operation of calls) {
      const { startMs, endMs } = operation.call;
      let position = 0;
      for (const [{ call }, at] of positions) {
        if (call.endMs < startMs) position = Math.max(position, at);
      }
      const fits = this.matcher(operation, recording, states);
      while (position < states.length && !fits(position)) position += 1;
      const isChange = operation.call.outcome === "done" && (operation.kind === "set" ||
        (operation.kind === "delete" && operation.call.value!.existed));
      if (isChange) position += 1;
      const isTooLate = recording.changes.slice(0, position)
        .some((change) => change.type === "set" && this.writeOf(change)!.call.startMs > endMs);
      judge.require(
        position < states.length && !isTooLate,
        "Each call to the store takes effect between its request and its response",
        () => `${textOf(operation)} does not fit the changes that a watch has shown`,
      );
      positions.set(operation, position);
    }
  }

  /** Returns whether a call could have had its result in the state with a given number. */
  private matcher(operation: Operation, { changes }: Watch, states: readonly State[]) {
    const { key } = operation;
    return (at: number): boolean => {
      const [entry, next] = [states[at].get(key), changes.at(at)];
      if (operation.kind === "get") {
        return entriesText([entry]) === entriesText([operation.call.value ?? undefined]);
      }
      if (operation.kind === "list") {
        const { entries, revision, more } = operation.call.value!;
        const all = [...states[at].values()].filter((one) => one.key.startsWith(key))
          .sort((left, right) => left.key < right.key ? -1 : 1);
        return (changes[at - 1]?.revision ?? 0) <= revision &&
          revision < (next?.revision ?? Infinity) &&
          entriesText(entries) === entriesText(all.slice(0, operation.limit)) &&
          more === all.length > operation.limit;
      }
      const { ifRevision, call: { error } } = operation;
      const holds = (ifRevision ?? entry?.revision ?? 0) === (entry?.revision ?? 0);
      if (error !== undefined) return error.code === "no_such_key" ? entry === undefined : !holds;
      if (!holds) return false;
      if (operation.kind === "renew") return entry?.revision === operation.call.value!.revision;
      if (operation.kind === "set") {
        return next?.value === operation.value && next.revision === operation.call.value!.revision;
      }
      if (!operation.call.value!.existed) return entry === undefined;
      return next?.type === "delete" && next.key === key;
    };
  }

  /** Compares a watch with the recording, within the revisions that both cover. */
  private checkWatch(recording: Watch, watch: Watch): void {
    const after = Math.max(recording.list.value!.revision, watch.list.value!.revision);
    const upTo = Math.min(recording.revision, watch.revision);
    const shared = ({ changes }: Watch) =>
      changes.filter(({ key, revision }) =>
        key.startsWith(watch.prefix) && revision > after && revision <= upTo
      ).map((change) => `${change.type} ${entriesText([change])}`).join(", ");
    this.world.judge.require(
      shared(watch) === shared(recording),
      "A watch yields every change once and in order",
      () => `one showed "${shared(watch)}" and another "${shared(recording)}"`,
    );
  }

  /** A watch that continued across a loss would hide that keys have returned to older values. */
  private checkEnd({ list, changes }: Watch): void {
    const last = changes.findLast(({ type }) => type === "set");
    const loss = lossOfKeys(this.world.history, [list.endMs, Infinity]);
    if (last === undefined || loss === null || loss.cause.startMs < list.endMs) return;
    this.world.judge.require(
      this.writeOf(last)!.call.startMs <= loss.cause.effectUntilMs,
      "A watch ends with changes_forgotten after a recovery or a restore",
      () => `one that began at ${list.endMs} ms showed ${entriesText([last])}`,
    );
  }
}
