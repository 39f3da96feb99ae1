/** This module has a correct machine, and a later release of it, from which the tests derive others. */

export class Bank {
  balances = new Map();
  receipts = 0;
  feeAt(_version) {
    return 0;
  }
  apply({ account, cents }, { version }) {
    const balance = (this.balances.get(account) ?? 0) + cents - this.feeAt(version);
    if (balance < 0) return { refused: true };
    this.balances.set(account, balance);
    return { balance, receipt: this.receipts += 1 };
  }
  snapshot() {
    return [this.receipts, ...this.balances];
  }
  restore([receipts, ...balances]) {
    [this.receipts, this.balances] = [receipts, new Map(balances)];
  }
}

export class BankWithFee extends Bank {
  version = 2;
  feeAt(version) {
    return version >= 2 ? 1 : 0;
  }
}

export class BankWithRetroactiveFee extends Bank {
  feeAt() {
    return 1;
  }
}

/** Returns a factory of banks that have some other methods. */
export const bankWith = (methods) => () => Object.assign(new Bank(), methods);
