/** `transfer FROM TO AMOUNT` */

import { text, whole } from "../../../base/codec.ts";
import { TrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import { Answer, change } from "../../replicated_app/command.ts";
import { figure } from "../../replicated_app/variants.ts";
import { formatCents, parseAmount } from "../amounts.ts";
import type { Bank } from "../bank.ts";
import { accountName, faultOf, refuse } from "../refusals.ts";

const balances = { from: text, to: text, fromCents: whole, toCents: whole };

export const transferred = new Answer(2, balances, {
  lines: ({ from, to, fromCents, toCents }) => [
    `${from} ${formatCents(fromCents)}, ${to} ${formatCents(toCents)}`,
  ],
  json: ({ from, to, fromCents, toCents }) => {
    return { from, to, fromBalance: formatCents(fromCents), toBalance: formatCents(toCents) };
  },
});

export const transfer = change({
  number: 3,
  fields: { from: text, to: text, cents: figure },
  usage: "transfer FROM TO AMOUNT",
  summary: "move money between two accounts, all of it or nothing",
  read({ args }) {
    const [from, to] = [accountName(args[0]), accountName(args[1])];
    if (from !== to) return { from, to, cents: parseAmount(args[2]) };
    const state = `Cannot transfer from ${from} to ${to}: they are the same account`;
    throw new TrilogError("same_account", state);
  },
  text: ({ from, to, cents }) => `transfer ${formatCents(cents)} from ${from} to ${to}`,
  fault: ({ from, to, cents }) => faultOf(cents, from, to),
  apply(bank: Bank, { from, to, cents }, context) {
    const source = bank.account(from);
    if (source === undefined) return refuse("no_such_account", from);
    const target = bank.account(to);
    if (target === undefined) return refuse("no_such_account", to);
    if (source.balanceCents < cents) {
      return refuse("insufficient_funds", from, source.balanceCents);
    }
    if (target.balanceCents > limits.balanceCents - cents) {
      return refuse("balance_limit", to, target.balanceCents);
    }
    if (!bank.hasRoom(source, target)) return refuse("storage_full", from);
    bank.move(source, "transfer_out", cents, context, target.number);
    bank.move(target, "transfer_in", cents, context, source.number);
    const [fromCents, toCents] = [source.balanceCents, target.balanceCents];
    // The answer is remembered: with the accounts' own names it keeps no copies of them alive.
    return transferred.encode({ from: source.name, to: target.name, fromCents, toCents });
  },
  answer: transferred,
});
