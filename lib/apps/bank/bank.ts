/**
 * PURE. This module holds the state of the bank, which consists of the accounts and the totals of
 * all deposits and withdrawals. Each account has a balance in cents and a history of its latest
 * movements (deposits, withdrawals and transfers).
 */

import { batched } from "../../base/collections/batched.ts";
import { binarySearch } from "../../base/collections/binary_search.ts";
import { TrilogError } from "../../base/errors.ts";
import { mix } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import type { FrozenState } from "../replicated_app/machine.ts";
import { HistoryRing, type Movement, RECORD_BYTES } from "./history.ts";

export interface Account {
  readonly name: string;
  /** The account number. Accounts are numbered from 1 in the order in which they were opened. */
  readonly number: number;
  /** The balance, from 0 to `limits.balanceCents`. */
  balanceCents: number;
  readonly history: HistoryRing;
}

/** An account in a snapshot. */
export type PackedAccount = readonly [name: string, balanceCents: number, history: Uint8Array];

/** The target size of one snapshot frame of accounts. */
const FRAME_BYTES = 64 * 1024;
/** The approximate size of an account in a snapshot, excluding its name and history. */
const PACKED_ACCOUNT_BYTES = 64;
/** The approximate memory overhead of an account, for its objects and its first history records. */
export const ACCOUNT_OVERHEAD_BYTES = 1_000;

/**
 * Totals in cents that are tracked independently of each other. Money is conserved if `total`
 * equals `deposited - withdrawn`.
 */
export interface Totals {
  readonly total: bigint;
  readonly deposited: bigint;
  readonly withdrawn: bigint;
}

export class Bank {
  /** The accounts by name. The map's insertion order is also the order of the account numbers. */
  private readonly accounts = new Map<string, Account>();
  /** Account number n is at index n - 1. */
  private readonly byNumber: Account[] = [];
  private depositedCents = 0n;
  private withdrawnCents = 0n;
  /** The current size of the state, which must not exceed {@link limits.stateBytes}. */
  private usedBytes = 0;
  /** The sum of {@link checksumOf} over all accounts, modulo 2^32. */
  private accountsSum = 0;
  /** The frozen view of the accounts from which a checkpoint is being written. */
  private frozenAccounts: FrozenAccounts | null = null;
  /** The sorted account names. This is null until they are first needed. */
  private sortedNames: string[] | null = null;

  /** `stateBytes` is the maximum size of the accounts and their histories. */
  constructor(private readonly stateBytes: number) {}

  account(name: string): Account | undefined {
    return this.accounts.get(name);
  }

  nameOf(number: number): string {
    return this.byNumber[number - 1].name;
  }

  /**
   * Returns the sorted account names. Names are ASCII, so the order is the same on every replica.
   */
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

  /**
   * Changes a balance and records the change in the account's history. `cents` must be positive.
   */
  move(
    account: Account,
    movement: Movement,
    cents: number,
    { index, timeMs }: ApplyContext,
    other: number = 0,
  ): void {
    this.frozenAccounts?.preserve(account);
    this.usedBytes -= bytesOf(account);
    this.accountsSum -= checksumOf(account);
    if (movement === "deposit") this.depositedCents += BigInt(cents);
    else if (movement === "withdraw") this.withdrawnCents += BigInt(cents);
    const isCredit = movement === "deposit" || movement === "transfer_in";
    account.balanceCents += isCredit ? cents : -cents;
    const { balanceCents } = account;
    account.history.add({ index, timeMs, movement, cents, balanceCents, other });
    this.usedBytes += bytesOf(account);
    this.accountsSum = (this.accountsSum + checksumOf(account)) | 0;
  }

  /**
   * Whether the state has capacity for one more history record for each account. A string stands
   * for a new account with that name.
   */
  hasCapacity(...targets: readonly (Account | string)[]): boolean {
    const growth = targets.reduce((sum, target) => {
      if (typeof target === "string") return sum + newAccountBytes(target) + RECORD_BYTES;
      return sum + (target.history.isFull ? 0 : RECORD_BYTES);
    }, 0);
    return growth === 0 || this.usedBytes + growth <= this.stateBytes;
  }

  /** Returns a checksum of all balances. */
  checksum(): number {
    return mix(this.accounts.size, this.accountsSum);
  }

  /**
   * Returns a point-in-time view of the state. Pass `mayChange` if accounts may change while the
   * view is read.
   */
  frozen(mayChange: boolean): FrozenState {
    const accounts = new FrozenAccounts(this.byNumber);
    if (mayChange) this.frozenAccounts = accounts;
    const head = [String(this.depositedCents), String(this.withdrawnCents)];
    return { head, lists: accounts.frames() };
  }

  /** Restores a bank from a snapshot. Throws `malformed` if money was created or lost. */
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
      const reason = "the sum of the balances does not equal deposits minus withdrawals";
      throw new TrilogError("malformed", `Cannot restore the bank: ${reason}`);
    }
    return bank;
  }

  private add(name: string, balanceCents: number, history: HistoryRing): Account {
    const account: Account = { name, number: this.accounts.size + 1, balanceCents, history };
    this.accounts.set(name, account);
    this.byNumber.push(account);
    this.usedBytes += bytesOf(account);
    this.accountsSum = (this.accountsSum + checksumOf(account)) | 0;
    // The name is inserted in place, because sorting 400,000 names again takes a third of a second.
    const names = this.sortedNames;
    names?.splice(binarySearch(0, names.length, (at) => names[at] > name), 0, name);
    return account;
  }
}

/**
 * A point-in-time view of all accounts, which are read one by one. An account is copied only if it
 * changes before it has been read, so the cost depends on the number of accounts that change
 * meanwhile.
 */
class FrozenAccounts {
  private readonly count: number;
  private next = 1;
  private readonly preserved = new Map<number, PackedAccount>();

  /** `accounts` has account number n at index n - 1. The list may only be appended to. */
  constructor(private readonly accounts: readonly Account[]) {
    this.count = accounts.length;
  }

  /** Saves the account's current state if necessary. Call this before the account changes. */
  preserve(account: Account): void {
    const { number } = account;
    if (number < this.next || number > this.count || this.preserved.has(number)) return;
    this.preserved.set(number, packed(account));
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
      const account = this.preserved.get(number) ?? packed(this.accounts[number - 1]);
      this.preserved.delete(number);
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
