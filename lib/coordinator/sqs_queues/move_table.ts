/** MACHINE. This module stores the recent message move tasks of the queues in one coordinator partition. */

import * as t from "../../base/encoding/codec.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { type MoveTask, moveTask } from "../../protocol/sqs/sqs.ts";

/** The number of tasks that a queue keeps, which is the most that Amazon lists. */
const KEPT_TASKS = 10;

const storedTable = t.list(t.record({ sharePartition: t.whole, tasks: t.list(moveTask) }));

export class MoveTable {
  /** The tasks, newest first, by the number of the first share partition of their queue. */
  private readonly tasks = new Map<number, readonly MoveTask[]>();

  get size(): number {
    return this.tasks.values().reduce((sum, { length }) => sum + length, 0);
  }

  of(sharePartition: number): readonly MoveTask[] {
    return this.tasks.get(sharePartition) ?? [];
  }

  /** Yields the running tasks. Only the newest task of a queue can be running. */
  *running(): Generator<{ sharePartition: number; task: MoveTask }, void, void> {
    for (const [sharePartition, [task]] of this.tasks) {
      if (task.status === "running") yield { sharePartition, task };
    }
  }

  /** Adds a task unless another is running, or records progress. An ended task keeps its status. */
  set(sharePartition: number, task: MoveTask): void {
    const tasks = this.of(sharePartition);
    const at = tasks.findIndex(({ id }) => id === task.id);
    if (at >= 0) {
      const moved = Math.max(tasks[at].moved, task.moved);
      const updated = { ...tasks[at].status === "running" ? task : tasks[at], moved };
      this.tasks.set(sharePartition, tasks.with(at, updated));
    } else if (tasks[0]?.status !== "running") {
      this.tasks.set(sharePartition, [task, ...tasks].slice(0, KEPT_TASKS));
    }
  }

  forget(sharePartition: number): void {
    this.tasks.delete(sharePartition);
  }

  /** Returns a checksum, which is 0 for an empty table. */
  checksum(): number {
    let sum = 0;
    for (const [number, tasks] of this.tasks) {
      for (const { startedAtMs, moved, status } of tasks) {
        sum = (sum + mixOf(number, startedAtMs, moved, status.length)) >>> 0;
      }
    }
    return sum;
  }

  /** Returns the stored form, which is null for an empty table. */
  store(): Packable {
    if (this.tasks.size === 0) return null;
    const entries = [...this.tasks].sort(([left], [right]) => left - right);
    return storedTable.encode(
      entries.map(([sharePartition, tasks]) => ({ sharePartition, tasks })),
    );
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): MoveTable {
    const table = new MoveTable();
    const entries = packed === null ? [] : storedTable.decode(packed, "move tasks");
    for (const { sharePartition, tasks } of entries) table.tasks.set(sharePartition, tasks);
    return table;
  }
}
