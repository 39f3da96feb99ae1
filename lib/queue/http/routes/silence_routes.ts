/** This module tells HTTP clients which servers this one no longer hears. */

import { MAX_SILENCE_WAIT_SECONDS, type SILENCE_ROUTES } from "../declarations/silence.ts";
import type { Handlers } from "../exchange.ts";
import { success } from "../message.ts";

/** The broker in the process that serves the API. */
export interface Witness {
  readonly level: number;
  readonly silentPeers: {
    readonly ownName: string;
    readonly isChecking: boolean;
    readonly names: readonly string[];
    after(
      known: readonly string[],
      waitMs: number,
      signal: AbortSignal,
    ): Promise<readonly string[]>;
  };
}

/** Returns the name under which others would report this server, or null if none would. */
export function reportedName(witness: Witness | undefined): string | null {
  return witness?.silentPeers.isChecking ? encodeName(witness.silentPeers.ownName) : null;
}

export function silenceWaitMs(waitSeconds: number): number {
  return Math.min(MAX_SILENCE_WAIT_SECONDS, waitSeconds) * 1_000;
}

export function silenceHandlers(witness: Witness | undefined): Handlers<typeof SILENCE_ROUTES> {
  return {
    async "GET /brokers/silent"(exchange, { known, server, wait_seconds }) {
      if (witness === undefined) return success({ silent: [], level: null });
      const { silentPeers } = witness;
      let silent = silentPeers.names;
      const isKnown = silent.map(encodeName).join() === (known ?? "");
      if (isKnown && wait_seconds > 0 && (!server || server === reportedName(witness))) {
        const stop = exchange.stopSignal?.();
        const end = stop ? AbortSignal.any([exchange.signal(), stop]) : exchange.signal();
        silent = await silentPeers.after(silent, silenceWaitMs(wait_seconds), end);
        exchange.reauthorize();
      }
      return success({ silent: silent.map(encodeName), level: witness.level });
    },
  };
}

/** A header can hold only ASCII. */
function encodeName(name: string): string {
  return name.replace(/[^!-~]+/g, encodeURIComponent);
}
