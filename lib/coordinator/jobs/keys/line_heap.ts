/**
 * PURE. This module keeps the lines of a queue in a binary heap. Each line stores its position, so
 * that it can be moved whenever a job of its key starts or ends.
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import { compareLines, type Line } from "./line.ts";

export class LineHeap {
  private readonly lines: Line[] = [];

  get size(): number {
    return this.lines.length;
  }

  get top(): Line | undefined {
    return this.lines[0];
  }

  /** All lines, in the order of the heap's array. */
  get all(): readonly Line[] {
    return this.lines;
  }

  add(line: Line): void {
    line.index = this.lines.push(line) - 1;
    this.update(line);
  }

  delete(line: Line): void {
    const last = this.lines.pop()!;
    if (last === line) return;
    this.put(last, line.index);
    this.update(last);
  }

  /** Moves a line whose rank has changed. The ranks of all other lines must be unchanged. */
  update(line: Line): void {
    const { lines } = this;
    let at = line.index;
    for (; at > 0 && compareLines(line, lines[(at - 1) >> 1]) < 0; at = (at - 1) >> 1) {
      this.put(lines[(at - 1) >> 1], at);
    }
    for (let child = 2 * at + 1; child < lines.length; child = 2 * at + 1) {
      if (child + 1 < lines.length && compareLines(lines[child + 1], lines[child]) < 0) child += 1;
      if (compareLines(line, lines[child]) <= 0) break;
      this.put(lines[child], at);
      at = child;
    }
    this.put(line, at);
  }

  /** Yields the lines in their order. Its cost grows with the lines that are taken, not with the heap. */
  *sorted(): Generator<Line, void, void> {
    const { lines } = this;
    const frontier = new BinaryHeap<Line>(compareLines);
    for (let line = this.top; line !== undefined; line = frontier.pop()) {
      yield line;
      const child = 2 * line.index + 1;
      if (child < lines.length) frontier.push(lines[child]);
      if (child + 1 < lines.length) frontier.push(lines[child + 1]);
    }
  }

  private put(line: Line, at: number): void {
    this.lines[at] = line;
    line.index = at;
  }
}
