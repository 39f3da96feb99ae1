/** This module declares the `history ACCOUNT` query. */

import { type Decoded, list, nullable, record, text, whole } from "../../../base/encoding/codec.ts";
import { isValidName, limits } from "../../../base/limits.ts";
import { groupedNumber } from "../../../base/text/units.ts";
import { query, ResponseForm } from "../../replicated_app/command.ts";
import { anyNumber } from "../../../base/encoding/variants.ts";
import { formatCents } from "../amounts.ts";
import type { Bank } from "../bank.ts";
import { movement } from "../history.ts";
import { accountName, refuse } from "../refusals.ts";

/** A `HistoryRecord` in which the other account of a transfer is given by name. */
const historyEntry = record({
  index: whole,
  timeMs: anyNumber,
  movement,
  cents: whole,
  balanceCents: whole,
  other: nullable(text),
});
type HistoryEntry = Readonly<Decoded<typeof historyEntry>>;

export const historyResponse = new ResponseForm(4, { account: text, entries: list(historyEntry) }, {
  lines: ({ entries }) => entries.map(lineOf),
  json: ({ account, entries }) => ({ account, entries: entries.map(jsonOf) }),
});

export const history = query({
  number: 3,
  fields: { account: text },
  usage: "history ACCOUNT",
  summary: `show the account's last ${groupedNumber(limits.historyEntries)} transactions`,
  read: ({ args: [account] }) => ({ account: accountName(account) }),
  text: ({ account }) => `read the history of ${account}`,
  apply(bank: Bank, { account }) {
    if (!isValidName(account)) return refuse("invalid_account");
    const found = bank.account(account);
    if (found === undefined) return refuse("no_such_account", account);
    const entries = found.history.list().map((entry) => {
      return { ...entry, other: entry.other === 0 ? null : bank.nameOf(entry.other) };
    });
    return historyResponse.encode({ account, entries });
  },
  response: historyResponse,
});

const MOVEMENT_TEXT = {
  deposit: "deposit",
  withdraw: "withdraw",
  transfer_in: "transfer from",
  transfer_out: "transfer to",
} as const;

function lineOf({ timeMs, movement, other, cents, balanceCents }: HistoryEntry): string {
  const words = [isoTime(timeMs), MOVEMENT_TEXT[movement]];
  if (other !== null) words.push(other);
  return [...words, formatCents(cents), "balance", formatCents(balanceCents)].join(" ");
}

function jsonOf({ index, timeMs, movement, other, cents, balanceCents }: HistoryEntry) {
  return {
    index,
    time: isoTime(timeMs),
    type: movement,
    amount: formatCents(cents),
    balance: formatCents(balanceCents),
    ...(other === null ? {} : { other }),
  };
}

/**
 * Formats a time as RFC 3339 in UTC with milliseconds. A timestamp outside the range of `Date` is
 * printed as a number.
 */
function isoTime(timeMs: number): string {
  const time = new Date(timeMs);
  return Number.isNaN(time.getTime()) ? String(timeMs) : time.toISOString();
}
