/**
 * The bank under faults: customers at every ATM move money between five accounts and look at them.
 * Only transfers move money once the accounts are open, so every look at all accounts has to show
 * the same sum.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { formatCents } from "../../apps/bank/amounts.ts";
import type { HistoryEvent } from "../check/history_event.ts";
import { counted } from "../cli/units.ts";
import type { Answer, Request } from "./asking.ts";
import { GroupServers } from "./group_servers.ts";
import type { Scene, Workload } from "./workload.ts";

const ACCOUNTS = ["p1", "p2", "p3", "p4", "p5"];
const OPENING_CENTS = 100_000;
export const TOTAL_CENTS = ACCOUNTS.length * OPENING_CENTS;
const CUSTOMERS_PER_ATM = 5;

export async function startBank(scene: Scene): Promise<Workload> {
  const { random, history } = scene;
  const servers = await GroupServers.start(scene, "atm");
  const { terminals, clients } = servers;
  for (const account of ACCOUNTS) await clients.demand("manager", terminals[0], opening(account));

  for (let customer = 1; customer <= CUSTOMERS_PER_ATM * terminals.length; customer += 1) {
    const terminal = terminals[customer % terminals.length];
    servers.addClient(`customer${customer}`, terminal, () => nextRequest(random));
  }
  return servers.workload("auditor", () => [ALL_ACCOUNTS], () => {
    const looks = counted(auditMoney(history.events, TOTAL_CENTS), "look");
    const transfers = history.events.filter(({ f, type }) => f === "transfer" && type === "ok");
    return {
      claim: "the money is conserved",
      work: counted(transfers.length, "transfer"),
      lines: [`${looks} at all accounts showed ${formatCents(TOTAL_CENTS)} and no debt`],
    };
  });
}

/** Throws where a look at all accounts shows another sum or a debt; returns the number of looks. */
export function auditMoney(events: readonly HistoryEvent[], totalCents: number): number {
  const looks = events.filter(({ f, type }) => f === "accounts" && type === "ok");
  for (const { value, process } of looks) {
    const cents = Object.values(value as Record<string, string>).map(centsOf);
    const sum = cents.reduce((total, one) => total + one, 0);
    if (sum === totalCents && cents.every((one) => one >= 0)) continue;
    const state =
      `${process} saw ${JSON.stringify(value)}: ${formatCents(sum)} in all instead of ` +
      `${formatCents(totalCents)}, or a debt`;
    throw new TrilogError("corrupt", `Cannot find the money: ${state}`);
  }
  if (looks.length === 0) {
    throw new TrilogError("unavailable", "Cannot audit the bank: no client ever saw all accounts");
  }
  return looks.length;
}

function nextRequest(random: Prng): Request {
  const chosen = random.next();
  if (chosen < 0.1) return ALL_ACCOUNTS;
  const [from, to] = random.shuffled(ACCOUNTS);
  return chosen < 0.35 ? balance(from) : transfer(from, to, random.between(1, 30_000));
}

const ALL_ACCOUNTS: Request = {
  line: "accounts",
  f: "accounts",
  value: null,
  answer: ({ accounts }) =>
    Object.fromEntries(accounts.map(({ account, balance }: Answer) => [account, balance])),
};

function opening(key: string): Request {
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
    refusals: { insufficient_funds: (open) => open.fail("insufficient_funds") },
  };
}

/** A balance as it is printed; a debt, which must never be, is negative. */
function centsOf(text: string): number {
  return Math.round(Number(text) * 100);
}
