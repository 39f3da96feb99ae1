/** This module tells HTTP clients which servers this one no longer hears. */

import { MAX_SILENCE_WAIT_SECONDS, type SILENCE_ROUTES } from "../declarations/silence.ts";
import type { Exchange, Handlers } from "../exchange.ts";
import { success } from "../message.ts";
import { EVENT_STREAM_HEADERS } from "./event_stream.ts";

/** Proxies commonly end a response that has been idle for a minute. */
const REPEAT_MS = 50_000;

/** The broker in the process that serves the API. */
export interface Witness {
  readonly level: number;
  readonly silentPeers: {
    readonly ownName: string;
    readonly isChecking: boolean;
    readonly names: readonly string[];
    readonly sinceReturnMs: number | null;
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
    async "GET /brokers/silent"(exchange, { known, wait_seconds }) {
      if (witness === undefined) {
        return success({ silent: [], seconds_since_return: null, level: null });
      }
      const { silentPeers } = witness;
      if (exchange.headers.accept === "text/event-stream" && silentPeers.isChecking) {
        const parts = reports(witness, endOf(exchange));
        return { status: 200, headers: EVENT_STREAM_HEADERS, body: "", parts };
      }
      if (wait_seconds > 0 && silentPeers.names.map(encodeName).join() === (known ?? "")) {
        await silentPeers.after(silentPeers.names, silenceWaitMs(wait_seconds), endOf(exchange));
        exchange.reauthorize();
      }
      return success(reportOf(witness));
    },
  };
}

async function* reports(witness: Witness, end: AbortSignal): AsyncGenerator<string, void, void> {
  while (!end.aborted) {
    const { names } = witness.silentPeers;
    yield `data: ${JSON.stringify(reportOf(witness))}\n\n`;
    await witness.silentPeers.after(names, REPEAT_MS, end);
  }
}

function reportOf({ silentPeers: { names, sinceReturnMs }, level }: Witness) {
  const seconds = sinceReturnMs === null ? null : Math.floor(sinceReturnMs / 1_000);
  return { silent: names.map(encodeName), seconds_since_return: seconds, level };
}

function endOf(exchange: Exchange): AbortSignal {
  const stop = exchange.stopSignal?.();
  return stop ? AbortSignal.any([exchange.signal(), stop]) : exchange.signal();
}

/** A header can hold only ASCII. */
function encodeName(name: string): string {
  return name.replace(/[^!-~]+/g, encodeURIComponent);
}
