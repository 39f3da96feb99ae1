/**
 * This module runs the bank workload. Customers at every ATM transfer money between five accounts
 * and read the balances. After the accounts are opened, only transfers move money, so every read of
 * all accounts must show the same total.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { formatCents } from "../../apps/bank/amounts.ts";
import type { HistoryEvent } from "../../apps/history/history_event.ts";
import { counted } from "../../base/text/units.ts";
import type { Request, TerminalResponse } from "./clients.ts";
import { GroupServers } from "./group_servers.ts";
import type { RunContext, Workload } from "./workload.ts";

const ACCOUNTS = ["p1", "p2", "p3", "p4", "p5"];
const OPENING_CENTS = 100_000;
export const TOTAL_CENTS = ACCOUNTS.length * OPENING_CENTS;
const CUSTOMERS_PER_ATM = 5;

export async function startBank(context: RunContext): Promise<Workload> {
  const { random, history } = context;
  const servers = await GroupServers.start(context, "atm");
  const { terminals, clients } = servers;
  for (const account of ACCOUNTS) {
    await clients.executeUntilAnswered("manager", terminals[0], openingDeposit(account));
  }

  for (let customer = 1; customer <= CUSTOMERS_PER_ATM * terminals.length; customer += 1) {
    const terminal = terminals[customer % terminals.length];
    servers.addClient(`customer${customer}`, terminal, () => nextRequest(random));
  }
  return servers.workload("auditor", () => [ALL_ACCOUNTS], () => {
    const reads = counted(auditMoney(history.events, TOTAL_CENTS), "read");
    const transfers = history.events.filter(({ f, type }) => f === "transfer" && type === "ok");
    return {
      claim: "the money is conserved",
      work: counted(transfers.length, "transfer"),
      lines: [`${reads} of all accounts showed ${formatCents(TOTAL_CENTS)} and no debt`],
    };
  });
}

/**
 * Checks every read of all accounts and returns the number of such reads. Throws if a read shows a
 * different total or a negative balance.
 */
export function auditMoney(events: readonly HistoryEvent[], totalCents: number): number {
  const reads = events.filter(({ f, type }) => f === "accounts" && type === "ok");
  for (const { value, process } of reads) {
    const cents = Object.values(value as Record<string, string>).map(centsOf);
    const sum = cents.reduce((total, one) => total + one, 0);
    if (sum === totalCents && cents.every((one) => one >= 0)) continue;
    const state =
      `${process} saw ${JSON.stringify(value)}: a total of ${formatCents(sum)} instead of ` +
      `${formatCents(totalCents)}, or a debt`;
    throw new TrilogError("corrupt", `Cannot reconcile the accounts: ${state}`);
  }
  if (reads.length === 0) {
    throw new TrilogError("unavailable", "Cannot audit the bank: no client ever saw all accounts");
  }
  return reads.length;
}

function nextRequest(random: Prng): Request {
  const draw = random.next();
  if (draw < 0.1) return ALL_ACCOUNTS;
  const [from, to] = random.shuffled(ACCOUNTS);
  return draw < 0.35 ? balance(from) : transfer(from, to, random.between(1, 30_000));
}

const ALL_ACCOUNTS: Request = {
  line: "accounts",
  f: "accounts",
  value: null,
  answer: ({ accounts }) =>
    Object.fromEntries(
      accounts.map(({ account, balance }: TerminalResponse) => [account, balance]),
    ),
};

function openingDeposit(key: string): Request {
  const value = formatCents(OPENING_CENTS);
  const line = `deposit ${key} ${value}`;
  return { line, f: "deposit", key, value, answer: ({ balance }) => ({ balance }) };
}

function balance(key: string): Request {
  return { line: `balance ${key}`, f: "balance", key, value: null, answer: (one) => one.balance };
}

function transfer(from: string, to: string, cents: number): Request {
  const amount = formatCents(cents);
  return {
    line: `transfer ${from} ${to} ${amount}`,
    f: "transfer",
    value: { from, to, amount },
    answer: ({ fromBalance, toBalance }) => ({ fromBalance, toBalance }),
    refusals: { insufficient_funds: (operation) => operation.fail("insufficient_funds") },
  };
}

/** Converts a printed balance to cents. A debt, which must never occur, is negative. */
function centsOf(text: string): number {
  return Math.round(Number(text) * 100);
}
