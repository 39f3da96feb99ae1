/** This module writes the shop's log to a topic, and compares the acknowledged lines with the stored ones. */

import { assert, assertEquals } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { eventually, type Harness, nowMs } from "../../../tools/harness/harness.ts";

const TOPIC = "logs";
const BURST = { lines: 10, everyMs: 200 };

const textFor = (number: number) => `${number} GET /products/${number % 997} 200 `.padEnd(120, "-");

export class LogStream {
  private readonly lines = [];
  private readonly producer;
  private timer;

  constructor(harness: Harness, private readonly client) {
    this.producer = client.producer();
    harness.defer(() => {
      clearInterval(this.timer);
      client.close();
    });
  }

  start(): void {
    this.timer = setInterval(() => {
      for (let line = 0; line < BURST.lines; line += 1) this.write();
    }, BURST.everyMs);
  }

  /** Call it once the cluster has lost its data. A backup must hold every line from before it began. */
  excuseSince(backupBeganMs: number): void {
    for (const line of this.lines) line.mayBeLost ||= line.acknowledgedMs >= backupBeganMs;
  }

  /** Waits until a line that is written from now on has been acknowledged. */
  async untilAcknowledged(): Promise<void> {
    const first = this.lines.length;
    await eventually("a new line of the log", () => this.lines.slice(first).some(isAcknowledged));
  }

  async audit(): Promise<string> {
    clearInterval(this.timer);
    await this.producer.stop();
    const stored = await this.read();
    const owed = this.lines.filter((line) => isAcknowledged(line) && !line.mayBeLost);
    const misplaced = owed.filter(({ number, offset }) => stored.get(number) !== offset);
    assertEquals(misplaced.slice(0, 10), [], `${misplaced.length} lines are not at their offsets`);
    assert(owed.every(({ offset }, at) => at === 0 || offset > owed[at - 1].offset), "in order");
    const excused = this.lines.filter(({ mayBeLost }) => mayBeLost);
    const failed = this.lines.filter((line) => !isAcknowledged(line));
    const codes = [...new Set(failed.map(({ code }) => ` (${code})`))].join("");
    return `${owed.length} acknowledged log lines are stored once, in order and at their offsets, ` +
      `and ${failed.length} were not acknowledged${codes}. Of ${excused.length} that no backup ` +
      `had to have, ${excused.filter(({ number }) => !stored.has(number)).length} are lost.`;
  }

  private write(): void {
    const line = { number: this.lines.length, mayBeLost: false };
    this.lines.push(line);
    this.producer.send(TOPIC, { value: textFor(line.number) }).then(
      ({ offset }) => Object.assign(line, { offset, acknowledgedMs: nowMs() }),
      ({ code }) => Object.assign(line, { code }),
    );
  }

  /** Returns the offset of each stored line, by its number. */
  private async read(): Promise<Map<number, number>> {
    const stored = new Map<number, number>();
    const end = await this.client.offset(TOPIC, 0, "latest");
    for (const reader = this.client.reader(TOPIC, 0, { from: 0 }); reader.offset < end;) {
      for (const { offset, value } of (await reader.next()).records) {
        const number = parseInt(textOf(value));
        assertEquals(textOf(value), textFor(number));
        assert(!stored.has(number), `line ${number} is stored twice`);
        stored.set(number, offset);
      }
    }
    return stored;
  }
}

const isAcknowledged = ({ acknowledgedMs }) => acknowledgedMs !== undefined;
