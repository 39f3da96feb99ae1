/**
 * This module simulates customers who move money at all ATMs concurrently during faults, and who
 * keep their own ledger. A success is entered in the ledger, and a refusal or `unavailable` is not.
 * A command that returns `outcome_unknown` is retried with the same id until its outcome is known.
 *
 * At the end, the ledger must match the bank's balances exactly. This detects an `unavailable`
 * command that moved money, a retry that moved it twice, and an acknowledged transfer that was
 * lost.
 */

import { assert } from "@std/assert";
import type { AtmCluster, TerminalResponse } from "../../../tools/harness/atm_cluster.ts";
import { eventually } from "../../../tools/harness/harness.ts";
import { Pace } from "../pace.ts";

const ACCOUNTS = 5;
const OPENING_CENTS = 100_000;

export class Customers {
  /** The expected balance of each account in cents. */
  readonly ledger = new Map<string, number>();
  /** The number of responses for `ok` and for each error code. */
  readonly counts = new Map<string, number>();
  private stopping = false;
  private workers: Promise<void>[] = [];
  /** The error that stopped a customer, or null if there has been none. */
  private failure: unknown = null;
  private step = 0;
  private readonly pace = new Pace();

  private constructor(private readonly cluster: AtmCluster) {
    for (let at = 1; at <= ACCOUNTS; at += 1) this.ledger.set(`p${at}`, OPENING_CENTS);
  }

  /** Opens the accounts and starts one customer at each ATM. */
  static async start(cluster: AtmCluster): Promise<Customers> {
    const crowd = new Customers(cluster);
    for (const account of crowd.ledger.keys()) {
      await cluster.at(cluster.names[0]).eventually(`deposit ${account} ${OPENING_CENTS / 100}`);
    }
    const fail = (thrown: unknown) => void (crowd.failure ??= thrown);
    crowd.workers = cluster.names.map((name) => crowd.work(name).catch(fail));
    await crowd.progress(10);
    return crowd;
  }

  count(code: string): number {
    return this.counts.get(code) ?? 0;
  }

  /** Waits for this many further successes, which shows that the bank is available. */
  async progress(successes: number): Promise<void> {
    const target = this.count("ok") + successes;
    await this.pace.until(`${successes} more successes`, () => {
      if (this.failure !== null) throw this.failure;
      return this.count("ok") >= target;
    });
  }

  /**
   * Waits for this many further `unavailable` or `outcome_unknown` responses, which shows that a
   * fault had an effect.
   */
  async waitForFailures(answers: number): Promise<void> {
    const failureCount = () => this.count("unavailable") + this.count("outcome_unknown");
    const target = failureCount() + answers;
    await eventually(`${answers} more failures`, () => failureCount() >= target);
  }

  /**
   * Stops all customers, compares the ledger with the balances at every ATM, and waits until all
   * ATMs have caught up.
   */
  async stopAndVerify(): Promise<void> {
    this.stopping = true;
    await Promise.all(this.workers);
    if (this.failure !== null) throw this.failure;
    const balances = [...this.ledger].map(([name, cents]) => [name, formatAmount(cents)]);
    await this.cluster.assertBalances(Object.fromEntries(balances));
    await this.cluster.waitUntilCaughtUp();
  }

  private async work(atm: string): Promise<void> {
    while (!this.stopping) {
      const move = this.nextMove();
      let answer = await this.ask(atm, move.line);
      while (!answer.ok && answer.code === "outcome_unknown") {
        answer = await this.ask(this.nextAtm(), `${move.line} --request-id ${answer.requestId}`);
      }
      if (answer.ok) move.updateLedger();
      else assert(["unavailable", "insufficient_funds"].includes(answer.code), answer.message);
      await this.pace.pause();
    }
  }

  private async ask(atm: string, line: string): Promise<TerminalResponse> {
    const answer = await this.cluster.at(atm).send(line);
    const key = answer.ok ? "ok" : answer.code;
    this.counts.set(key, this.count(key) + 1);
    return answer;
  }

  /** Returns the next ATM in round-robin order. */
  private nextAtm(): string {
    const { names } = this.cluster;
    return names[this.step += 1, this.step % names.length];
  }

  private nextMove(): { readonly line: string; readonly updateLedger: () => void } {
    this.step += 1;
    const accounts = [...this.ledger.keys()];
    const from = accounts[this.step % accounts.length];
    const to = accounts[(this.step * 3 + 1) % accounts.length];
    const cents = 1 + (this.step * 7919) % 30_000;
    const add = (account: string, change: number) => {
      this.ledger.set(account, this.ledger.get(account)! + change);
    };
    if (from !== to && this.step % 4 !== 0) {
      const line = `transfer ${from} ${to} ${formatAmount(cents)}`;
      return { line, updateLedger: () => [add(from, -cents), add(to, cents)] };
    }
    return this.step % 3 === 0
      ? { line: `withdraw ${from} ${formatAmount(cents)}`, updateLedger: () => add(from, -cents) }
      : { line: `deposit ${from} ${formatAmount(cents)}`, updateLedger: () => add(from, cents) };
  }
}

/** Formats cents as an amount for a command. */
function formatAmount(cents: number): string {
  return (cents / 100).toFixed(2);
}
