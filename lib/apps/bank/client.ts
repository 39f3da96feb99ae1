/**
 * This module provides the command language of the ATM and the client that sends requests to the
 * bank.
 */

import { assert } from "../../base/assert.ts";
import { limits } from "../../base/limits.ts";
import { MIN_CALL_MS } from "../../consensus/node/attempts.ts";
import { AppClient, type AppClientOptions, type Outcome } from "../replicated_app/client.ts";
import { Language } from "../replicated_app/language.ts";
import { AppRepl } from "../replicated_app/repl.ts";
import { bankApp } from "./application.ts";

export const language = new Language(bankApp, undefined);

export type BankOutcome = Outcome<typeof bankApp>;

/**
 * The part of the response time limit that is reserved for startup, printing and a busy machine.
 */
const MARGIN_MS = 1_250;
/** The shortest timeout that leaves time for one attempt. */
export const MIN_TIMEOUT_MS = MARGIN_MS + MIN_CALL_MS;
assert(
  MIN_TIMEOUT_MS < limits.responseMs,
  "the response time limit must leave time for an attempt",
);

export class AtmClient extends AppClient<typeof bankApp> {
  /**
   * `timeoutMs` covers one request, including all retries and printing. It must be at least
   * {@link MIN_TIMEOUT_MS}.
   */
  constructor({ timeoutMs = limits.responseMs, ...options }: AppClientOptions) {
    super(language, { ...options, timeoutMs: timeoutMs - MARGIN_MS });
  }
}

/** Returns the REPL for the bank's commands. */
export function bankRepl(client: AtmClient): AppRepl<typeof bankApp, undefined> {
  return new AppRepl(language, (request) => client.run(request));
}
