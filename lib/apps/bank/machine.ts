/**
 * MACHINE. This module implements the bank's state machine. It validates every command itself, even
 * if a terminal already did, because a log entry may come from any node.
 */

import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { StateReader } from "../../consensus/multiraft/snapshots/state_stream.ts";
import { AppMachine } from "../replicated_app/machine.ts";
import { Bank, type PackedAccount, type Totals } from "./bank.ts";
import { bankApp } from "./application.ts";

export class BankMachine extends AppMachine<Bank> {
  protected state: Bank;

  /** `stateBytes` is the maximum size of the accounts and their histories. */
  constructor(private readonly stateBytes: number = limits.stateBytes) {
    super(bankApp);
    this.state = new Bank(stateBytes);
  }

  totals(): Totals {
    return this.state.totals();
  }

  protected *read(head: readonly Packable[], reader: StateReader): Generator<void, Bank, void> {
    const accounts: PackedAccount[] = [];
    for (const batch of reader.list()) {
      accounts.push(...batch as unknown as PackedAccount[]);
      yield;
    }
    return Bank.restored(this.stateBytes, head, accounts);
  }

  /**
   * Version 1 stored all histories in one byte array, and each account stored the length of its
   * history.
   */
  protected readFirstVersion(body: readonly Packable[]): Bank {
    const [, , accounts, histories] = body as unknown as readonly [
      depositedCents: string,
      withdrawnCents: string,
      accounts: readonly (readonly [name: string, balanceCents: number, historyBytes: number])[],
      histories: Uint8Array,
    ];
    let offset = 0;
    const packed = accounts.map(([name, balanceCents, historyBytes]): PackedAccount => {
      return [name, balanceCents, histories.subarray(offset, offset += historyBytes)];
    });
    return Bank.restored(this.stateBytes, body, packed);
  }
}
