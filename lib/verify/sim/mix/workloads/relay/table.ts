/**
 * This module simulates the application's database for the workload `relay`. A real SQLite would
 * take the ages of its rows from the real clock.
 */

import type { Call } from "../../history.ts";
import type { Message, Sending } from "../../messages.ts";
import type { MixWorld } from "../../world.ts";

export interface Row {
  /** The value of the column `id`. */
  readonly id: string;
  readonly message: Message;
  /** The row counts as acknowledged once a relay has deleted it. */
  readonly sending: Sending;
  /** The calls in which relays have passed it to the queue, each with the time of their read. */
  readonly sends: { readonly call: Call; readonly readMs: number }[];
}

export class TableInMemory {
  /** All rows that were ever inserted, in that order. */
  readonly rows: Row[] = [];

  constructor(private readonly world: MixWorld, private readonly queue: string) {}

  get remaining(): Row[] {
    return this.rows.filter(({ sending }) => sending.outcome !== "done");
  }

  insert(key: string | null): Row {
    const { messages, nowMs } = this.world;
    const sending: Sending = { startMs: nowMs, effectUntilMs: Infinity, outcome: "unknown" };
    const message = messages.create(this.queue, sending, { key, sender: key && `row ${key}` });
    const row = { id: `${this.rows.length + 1}`.padStart(32, "0"), message, sending, sends: [] };
    this.rows.push(row);
    return row;
  }

  /** Runs one of the statements of `OutboxTable`. */
  run(sql: string): object[] {
    if (sql.startsWith("DELETE")) return this.delete(sql.match(/\d{32}/g) ?? []);
    if (sql.startsWith("SELECT DISTINCT")) return [];
    if (sql.startsWith("SELECT")) return this.read(Number(/LIMIT (\d+)/.exec(sql)![1]));
    this.world.judge.fail("A valid row is not marked as invalid", sql);
    return [];
  }

  private read(limit: number): object[] {
    return this.remaining.slice(0, limit).map(({ id, message: { body, key, call } }) => ({
      id,
      data: body,
      size: body.length,
      options: JSON.stringify({ key }),
      age: this.world.nowMs - call.startMs,
    }));
  }

  private delete(ids: readonly string[]): object[] {
    const { operations, nowMs } = this.world;
    return this.remaining.filter(({ id }) => ids.includes(id)).map(({ id, sending }) => {
      sending.outcome = "done";
      sending.effectUntilMs = nowMs;
      operations.add("acknowledged");
      return { id };
    });
  }
}
