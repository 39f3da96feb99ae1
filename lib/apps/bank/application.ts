/** This module lists the bank's commands and responses. Each command is declared in `commands/`. */

import { whole } from "../../base/encoding/codec.ts";
import * as app from "../replicated_app/application.ts";
import { Form } from "../../base/encoding/variants.ts";
import { accounts, accountsResponse } from "./commands/accounts.ts";
import { balance, balanceResponse } from "./commands/balance.ts";
import { deposit } from "./commands/deposit.ts";
import { history, historyResponse } from "./commands/history.ts";
import { transfer, transferred } from "./commands/transfer.ts";
import { withdraw } from "./commands/withdraw.ts";
import { reasonOf, refuse, refused } from "./refusals.ts";

/** The maximum length of a command line, in characters. */
export const LINE_CHARACTERS = 4_096;

export const bankApp = new app.Application({
  name: "bank",
  commands: { deposit, withdraw, balance, transfer, accounts, history },
  responses: {
    refused,
    balance: balanceResponse,
    transferred,
    accounts: accountsResponse,
    history: historyResponse,
    requests: new Form(6, { requests: whole }),
  },
  refuse,
  reasonOf,
  noEffectError: { code: "unavailable", text: "nothing moved; " },
  separator: "; ",
  lineCharacters: LINE_CHARACTERS,
});

export type Request = app.RequestOf<typeof bankApp>;
export type Command = app.CommandOf<typeof bankApp>;
export type Query = app.QueryOf<typeof bankApp>;
export type BankResponse = app.ResponseOf<typeof bankApp>;
