/**
 * PURE. The state of the bank: accounts with a balance in whole cents and a history, and what was
 * deposited and withdrawn in all.
 */

import { firstPlace } from "../../base/binary_search.ts";
import { TrilogError } from "../../base/errors.ts";
import { mix } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { batched } from "../../consensus/multiraft/state_stream.ts";
import type { Frozen } from "../replicated_app/machine.ts";
import { HistoryRing, type Movement, RECORD_BYTES } from "./history.ts";

export interface Account {
  readonly name: string;
  /** From 1, in the order of opening. */
  readonly number: number;
  /** From 0 to `limits.balanceCents`. */
  balanceCents: number;
  readonly history: HistoryRing;
}

/** An account in a snapshot. */
export type PackedAccount = readonly [name: string, balanceCents: number, history: Uint8Array];

/** Accounts of one frame of a snapshot. */
const FRAME_BYTES = 64 * 1024;
/** About what an account takes in a snapshot beside its name and its history. */
const PACKED_ACCOUNT_BYTES = 64;
/** The same in memory: its objects, and room for its first movements. */
const ACCOUNT_OVERHEAD_BYTES = 1_000;

/** Sums in cents, counted independently of each other. Money is conserved while `total` is `deposited - withdrawn`. */
export interface Totals {
  readonly total: bigint;
  readonly deposited: bigint;
  readonly withdrawn: bigint;
}

export class Bank {
  /** By name; a map keeps the order of insertion, which is that of the numbers. */
  private readonly accounts = new Map<string, Account>();
  /** Account n at n - 1. */
  private readonly byNumber: Account[] = [];
  private depositedCents = 0n;
  private withdrawnCents = 0n;
  /** What {@link limits.stateBytes} bounds. */
  private heldBytes = 0;
  /** Sum of {@link checksumOf} of all accounts, modulo 2^32. */
  private accountsSum = 0;
  /** The accounts that a checkpoint is being made of. */
  private frozenAccounts: FrozenAccounts | null = null;
  /** Account names in order; null before they are asked for. */
  private sortedNames: string[] | null = null;

  /** `stateBytes`: the largest state, in bytes of accounts and their histories. */
  constructor(private readonly stateBytes: number) {}

  account(name: string): Account | undefined {
    return this.accounts.get(name);
  }

  nameOf(number: number): string {
    return this.byNumber[number - 1].name;
  }

  /** Names are ASCII, so that the order of UTF-16 units is the same everywhere. */
  names(): readonly string[] {
    this.sortedNames ??= [...this.accounts.keys()].sort();
    return this.sortedNames;
  }

  totals(): Totals {
    let total = 0n;
    for (const { balanceCents } of this.byNumber) total += BigInt(balanceCents);
    return { total, deposited: this.depositedCents, withdrawn: this.withdrawnCents };
  }

  open(name: string): Account {
    return this.add(name, 0, new HistoryRing());
  }

  /** Changes a balance and notes it in the account's history. `cents`: above zero. */
  move(
    account: Account,
    movement: Movement,
    cents: number,
    { index, timeMs }: ApplyContext,
    other: number = 0,
  ): void {
    this.frozenAccounts?.keep(account);
    this.heldBytes -= bytesOf(account);
    this.accountsSum -= checksumOf(account);
    if (movement === "deposit") this.depositedCents += BigInt(cents);
    else if (movement === "withdraw") this.withdrawnCents += BigInt(cents);
    const comesIn = movement === "deposit" || movement === "transfer_in";
    account.balanceCents += comesIn ? cents : -cents;
    const { balanceCents } = account;
    account.history.add({ index, timeMs, movement, cents, balanceCents, other });
    this.heldBytes += bytesOf(account);
    this.accountsSum = (this.accountsSum + checksumOf(account)) | 0;
  }

  /** Whether one more movement of each of these fits; a name is that of a new account. */
  hasRoom(...places: readonly (Account | string)[]): boolean {
    const growth = places.reduce((sum, place) => {
      if (typeof place === "string") return sum + newAccountBytes(place) + RECORD_BYTES;
      return sum + (place.history.isFull ? 0 : RECORD_BYTES);
    }, 0);
    return growth === 0 || this.heldBytes + growth <= this.stateBytes;
  }

  /** A checksum of all balances. */
  checksum(): number {
    return mix(this.accounts.size, this.accountsSum);
  }

  /** The state now; `changing`: accounts change while they are taken. */
  frozen(changing: boolean): Frozen {
    const accounts = new FrozenAccounts(this.byNumber);
    if (changing) this.frozenAccounts = accounts;
    const head = [String(this.depositedCents), String(this.withdrawnCents)];
    return { head, lists: accounts.frames() };
  }

  /** The bank of a snapshot. Throws `malformed` when money was made or lost. */
  static restored(
    stateBytes: number,
    [deposited, withdrawn]: readonly Packable[],
    accounts: Iterable<PackedAccount>,
  ): Bank {
    const bank = new Bank(stateBytes);
    for (const [name, balanceCents, history] of accounts) {
      bank.add(name, balanceCents, HistoryRing.unpack(history));
    }
    bank.depositedCents = BigInt(deposited as string);
    bank.withdrawnCents = BigInt(withdrawn as string);
    if (bank.totals().total !== bank.depositedCents - bank.withdrawnCents) {
      const state = "the balances are not what was deposited less what was withdrawn";
      throw new TrilogError("malformed", `Cannot restore the bank: ${state}`);
    }
    return bank;
  }

  private add(name: string, balanceCents: number, history: HistoryRing): Account {
    const account: Account = { name, number: this.accounts.size + 1, balanceCents, history };
    this.accounts.set(name, account);
    this.byNumber.push(account);
    this.heldBytes += bytesOf(account);
    this.accountsSum = (this.accountsSum + checksumOf(account)) | 0;
    // To sort all of them again takes a third of a second where there are 400,000.
    const names = this.sortedNames;
    names?.splice(firstPlace(0, names.length, (at) => names[at] > name), 0, name);
    return account;
  }
}

/**
 * All accounts as of a moment, taken one by one. An account that changes before its turn is kept as
 * it was, so the cost is that of the accounts that change meanwhile.
 */
class FrozenAccounts {
  private readonly count: number;
  private next = 1;
  private readonly kept = new Map<number, PackedAccount>();

  /** `accounts`: account n at n - 1; only new ones may be added to the list. */
  constructor(private readonly accounts: readonly Account[]) {
    this.count = accounts.length;
  }

  /** Call it before an account changes. */
  keep(account: Account): void {
    const { number } = account;
    if (number < this.next || number > this.count || this.kept.has(number)) return;
    this.kept.set(number, packed(account));
  }

  *frames(): Generator<Packable, void, void> {
    const sizeOf = ([name, , history]: PackedAccount) =>
      name.length + PACKED_ACCOUNT_BYTES + history.length;
    yield* batched(this.take(), sizeOf, FRAME_BYTES);
    yield null;
  }

  private *take(): Generator<PackedAccount, void, void> {
    while (this.next <= this.count) {
      const number = this.next;
      const account = this.kept.get(number) ?? packed(this.accounts[number - 1]);
      this.kept.delete(number);
      this.next += 1;
      yield account;
    }
  }
}

function newAccountBytes(name: string): number {
  return name.length + ACCOUNT_OVERHEAD_BYTES;
}

function bytesOf({ name, history }: Account): number {
  return newAccountBytes(name) + history.packedBytes;
}

function checksumOf({ number, balanceCents }: Account): number {
  return mix(number, balanceCents);
}

function packed({ name, balanceCents, history }: Account): PackedAccount {
  return [name, balanceCents, history.pack()];
}
