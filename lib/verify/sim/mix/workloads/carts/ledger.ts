/** This module judges what the programs of the workload `carts` see of signals and replacements. */

import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { MixWorld } from "../../world.ts";

export const CARTS = "carts";
export const MODES = ["plain", "fair", "ordered_with_keys", "ordered_without_keys"] as const;

export interface Settings {
  readonly partitions: number;
  readonly mode: typeof MODES[number];
}

export interface CartPlan {
  readonly idleMs: number;
  readonly saveMs: number;
  /** The job restarts after each round but the last, which accepts its signals again. */
  readonly rounds: number;
}

export interface Order extends CartPlan {
  readonly id: string;
  readonly addedMs: number;
}

/** One job. A repeated request can give an order two. */
export interface Cart {
  readonly order: Order;
  readonly address: string;
  /** The call that has sent each item, whose value is its index. */
  readonly sent: Call[];
  readonly consumed: Set<number>;
  /** For each running step, the addresses of the replacements that have run beside it. */
  readonly saves: Set<Set<string>>;
  /** Whether the last wait of its last round has timed out. */
  isClosed?: boolean;
  isEnded?: boolean;
  /** When a cancellation of it was acknowledged. */
  cancelledMs?: number;
}

export class CartLedger {
  readonly orders: Order[] = [];
  readonly carts: Cart[] = [];

  constructor(private readonly world: MixWorld, private readonly settings: Settings) {}

  get excuse(): ExcuseName | null {
    return this.world.history.excuseForState([CARTS]);
  }

  count(situation: string): void {
    this.world.operations.add(situation, 1);
  }

  cartOf(order: Order, address: string): Cart {
    const known = this.carts.find((cart) => cart.order === order && cart.address === address);
    if (known !== undefined) return known;
    const cart: Cart = { order, address, sent: [], consumed: new Set(), saves: new Set() };
    this.carts.push(cart);
    return cart;
  }

  noteRun({ order: { id, addedMs }, address }: Cart): void {
    for (const { order, cancelledMs = Infinity, saves } of this.carts) {
      if (order.id !== id || cancelledMs > addedMs) continue;
      for (const overlaps of saves) overlaps.add(address);
    }
  }

  /** A stale worker may run anything, so an overlap counts only once its step has been stored. */
  noteSaved({ address, cancelledMs }: Cart, overlaps: ReadonlySet<string>): void {
    if (cancelledMs !== undefined) this.count("saves_of_cancelled_carts");
    if (overlaps.size === 0) return;
    const { history, judge } = this.world;
    // A key orders the jobs of one partition only.
    const hasMovedKey = this.settings.mode === "ordered_with_keys" &&
      history.possibleCalls(["add_partition"], CARTS).length > 0;
    judge.requireExcuse(
      hasMovedKey ? "added_partition" : this.excuse,
      "A replacement starts when the cancelled job has ended",
      () => `${[...overlaps].join(", ")} ran during a step of ${address}`,
    );
  }

  audit(): void {
    const { judge } = this.world;
    for (const { address, sent, consumed, isClosed } of this.carts) {
      sent.forEach(({ outcome, value: isAccepted }, item) => {
        const evidence = () => `item ${item} of ${address}`;
        if (isAccepted && isClosed && !consumed.has(item)) {
          judge.requireExcuse(this.excuse, "A signal is consumed or refused", evidence);
        } else if ((outcome === "refused" || isAccepted === false) && consumed.has(item)) {
          judge.requireExcuse(this.excuse, "A refused signal is never consumed", evidence);
        }
      });
    }
  }
}
