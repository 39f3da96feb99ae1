/** This module declares the `transfer FROM TO AMOUNT` command. */

import { text, whole } from "../../../base/encoding/codec.ts";
import { TrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import { change, ResponseForm } from "../../replicated_app/command.ts";
import { anyNumber } from "../../../base/encoding/variants.ts";
import { formatCents, parseAmount } from "../amounts.ts";
import type { Bank } from "../bank.ts";
import { accountName, refuse, validationRefusal } from "../refusals.ts";

const balances = { from: text, to: text, fromCents: whole, toCents: whole };

export const transferred = new ResponseForm(2, balances, {
  lines: ({ from, to, fromCents, toCents }) => [
    `${from} ${formatCents(fromCents)}, ${to} ${formatCents(toCents)}`,
  ],
  json: ({ from, to, fromCents, toCents }) => {
    return { from, to, fromBalance: formatCents(fromCents), toBalance: formatCents(toCents) };
  },
});

export const transfer = change({
  number: 3,
  fields: { from: text, to: text, cents: anyNumber },
  usage: "transfer FROM TO AMOUNT",
  summary: "move money between two accounts atomically",
  read({ args }) {
    const [from, to] = [accountName(args[0]), accountName(args[1])];
    if (from !== to) return { from, to, cents: parseAmount(args[2]) };
    const message = `Cannot transfer from ${from} to ${to}: they are the same account`;
    throw new TrilogError("same_account", message);
  },
  text: ({ from, to, cents }) => `transfer ${formatCents(cents)} from ${from} to ${to}`,
  validate: ({ from, to, cents }) => validationRefusal(cents, from, to),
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
    if (!bank.hasCapacity(source, target)) return refuse("storage_full", from);
    bank.move(source, "transfer_out", cents, context, target.number);
    bank.move(target, "transfer_in", cents, context, source.number);
    const [fromCents, toCents] = [source.balanceCents, target.balanceCents];
    // The response is cached for deduplication. It refers to the name strings of the accounts, so
    // that the cache holds no copies of the names.
    return transferred.encode({ from: source.name, to: target.name, fromCents, toCents });
  },
  response: transferred,
});
