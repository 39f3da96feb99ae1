/**
 * This module declares the `accounts` query, which returns names and balances in pages, sorted by
 * name.
 */

import { flag, list, text, whole } from "../../../base/encoding/codec.ts";
import { binarySearch } from "../../../base/collections/binary_search.ts";
import { query, ResponseForm } from "../../replicated_app/command.ts";
import { pair } from "../../../base/encoding/variants.ts";
import { formatCents } from "../amounts.ts";
import type { Bank } from "../bank.ts";

/** A page ends after this many bytes of names and balances. */
const PAGE_BYTES = 1024 * 1024;
/** An upper bound on the bytes that one account adds to a page, excluding its name. */
const PAGE_ACCOUNT_BYTES = 16;

/** `more` is true if further accounts follow this page. */
export const accountsResponse = new ResponseForm(
  3,
  { items: list(pair(text, whole)), more: flag },
  {
    lines: ({ items }) =>
      items.length === 0
        ? ["no accounts"]
        : items.map(([account, cents]) => `${account} ${formatCents(cents)}`),
    json: ({ items }) => ({
      accounts: items.map(([account, cents]) => ({ account, balance: formatCents(cents) })),
    }),
  },
);

export const accounts = query({
  number: 2,
  /** The page starts after the name `after`, which is empty for the first page. */
  fields: { after: text },
  usage: "accounts",
  summary: "list every account and its balance",
  read: () => ({}),
  text: () => "list the accounts",
  page: (_, last?: readonly [name: string, cents: number]) => ({ after: last?.[0] ?? "" }),
  apply(bank: Bank, { after }) {
    const names = bank.names();
    const items: [string, number][] = [];
    let bytes = 0;
    const first = binarySearch(0, names.length, (at) => names[at] > after);
    for (let at = first; at < names.length; at += 1) {
      const name = names[at];
      bytes += name.length + PAGE_ACCOUNT_BYTES;
      if (bytes > PAGE_BYTES) return accountsResponse.encode({ items, more: true });
      items.push([name, bank.account(name)!.balanceCents]);
    }
    return accountsResponse.encode({ items, more: false });
  },
  response: accountsResponse,
});
