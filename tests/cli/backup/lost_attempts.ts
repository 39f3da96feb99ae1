/** This module loses or delays attempts of a program's requests, below the client's retries. */

import { TrilogError } from "../../../lib/base/errors.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import type { Program } from "../../support/backup_world.ts";

/** A `late_request` fails at once, and reaches its server after the retry. */
export const LOSSES = ["request", "response", "late_request"] as const;
export type Loss = (typeof LOSSES)[number];

/** Calls `choose` before each attempt, and applies the loss that it returns. */
export function loseAttempts(
  { client: { rpc }, clock }: Program,
  choose: (method: string) => Loss | null,
  lateMs = 100,
): void {
  const call = rpc.call.bind(rpc);
  rpc.call = async (address, method, params, options) => {
    const loss = choose(method);
    if (loss === null) return await call(address, method, params, options);
    const send = () =>
      call(address, method, params, { ...options, signal: undefined }).catch(() => {});
    if (loss === "response") await send();
    if (loss === "late_request") void sleep(clock, lateMs).then(send);
    throw new TrilogError("connection_closed", `Cannot call ${method}: the connection was closed`);
  };
}
