/** This module compares the orders that the cluster has acknowledged with what the providers have done. */

import { assert, assertEquals } from "@std/assert";
import { eventually, nowMs } from "../../../tools/harness/waiting.ts";

/** Work has its rate when this many steady orders in a row have each finished promptly. */
const PROMPT = { orders: 15, withinMs: 3_000 };
const RECOVERY_MS = 60_000;
const EFFECTS = ["payment", "parcel", "receipt"];

const timeOf = (order) => Math.max(order.finishedMs, order.acknowledgedMs) - order.placedMs;
const isPrompt = (order) => timeOf(order) <= PROMPT.withinMs;

export class Ledger {
  readonly orders = [];

  /** For each of its effects, an order counts the different idempotency keys. */
  open(isSteady: boolean) {
    const order = {
      ...{ number: this.orders.length, isSteady, mayBeLost: false },
      ...{ placedMs: nowMs(), acknowledgedMs: Infinity, finishedMs: Infinity },
      ...{ payment: 0, parcel: 0, receipt: 0 },
    };
    this.orders.push(order);
    return order;
  }

  /** Reads a line of docs/orders/services.ts, which creates something only for a new key. */
  record(line: string): void {
    const [, effect, number] = /^created (\w+)-\d+: (\d+)$/.exec(line) ?? [];
    if (effect === undefined) return;
    this.orders[number][effect] += 1;
    if (effect === "receipt") this.orders[number].finishedMs = nowMs();
  }

  /** Call it at a loss of data. A backup must hold every order that was acknowledged before it began. */
  excuseSince(backupBeganMs: number): number {
    const later = this.orders.filter(({ placedMs, acknowledgedMs }) =>
      (acknowledgedMs < Infinity ? acknowledgedMs : placedMs) >= backupBeganMs
    );
    for (const order of later) order.mayBeLost = true;
    return later.length;
  }

  /** Returns how long after `sinceMs` work had its rate again, with no earlier order left over. */
  async untilRecovered(sinceMs: number, count = PROMPT.orders): Promise<number> {
    const recoveredMs = await eventually("the return of the rate", () => {
      const steady = this.orders.filter((order) => order.isSteady && order.placedMs >= sinceMs);
      const first = steady.find((_, at) =>
        steady.slice(at, at + count).filter(isPrompt).length === count
      );
      const prompt = `${steady.filter(isPrompt).length} of ${steady.length} orders were prompt`;
      const lastMs = steady.map(timeOf).findLast((ms) => ms < Infinity) ?? Infinity;
      assert(first, `${prompt}, and the last to finish took ${Math.round(lastMs)} ms`);
      const earlier = this.owed().filter(({ number }) => number <= first.number);
      const left = earlier.filter(({ receipt }) => receipt === 0);
      assert(left.length === 0, `${left.length} are unfinished, like ${JSON.stringify(left[0])}`);
      return Math.max(...earlier.map(({ finishedMs }) => finishedMs));
    }, sinceMs + RECOVERY_MS - nowMs());
    return recoveredMs - sinceMs;
  }

  /** Requires that each steady order since then is prompt. Returns their number and the longest time. */
  async requirePromptSince(sinceMs: number): Promise<string> {
    const steady = this.orders.filter((order) => order.isSteady && order.placedMs >= sinceMs);
    await eventually("the orders to finish", () => steady.every((one) => timeOf(one) < Infinity));
    assert(steady.length >= PROMPT.orders, `only ${steady.length} orders were placed`);
    assertEquals(steady.filter((order) => !isPrompt(order)), [], "these orders were slow");
    return `${steady.length} orders took at most ${Math.round(Math.max(...steady.map(timeOf)))} ms`;
  }

  async audit(): Promise<string> {
    await eventually("the last orders", () => this.owed().every(({ receipt }) => receipt > 0));
    const [owed, excused] = [this.owed(), this.orders.filter(({ mayBeLost }) => mayBeLost)];
    const failed = this.orders.filter((one) => !one.mayBeLost && one.acknowledgedMs === Infinity);
    assertEquals(owed.filter((order) => EFFECTS.some((effect) => order[effect] !== 1)), []);
    assertEquals(failed.filter((order) => EFFECTS.some((effect) => order[effect] > 1)), []);
    const charged = (keys: number) => excused.filter(({ payment }) => payment === keys).length;
    return `${owed.length} acknowledged orders were charged and shipped under exactly one key, and ` +
      `${failed.length} were not acknowledged. Of ${excused.length} that no backup could have, ` +
      `${charged(1)} were charged once and ${charged(0)} never.`;
  }

  private owed() {
    return this.orders.filter((order) => order.acknowledgedMs < Infinity && !order.mayBeLost);
  }
}
