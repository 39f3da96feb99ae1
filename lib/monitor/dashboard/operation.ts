/** An operation of the dashboard corresponds to a command, and can be tried before it is run. */

import type { Client } from "../../client/client.ts";
import type { Exchange } from "../../gateways/http/exchange.ts";
import type { AuditEntry } from "../../protocol/users.ts";

export interface Operation {
  readonly command: string;
  /** Parameters with which a later run has the effect that the preview has described. */
  readonly pinned?: Readonly<Record<string, string>>;
  /** Describes the effect. Throws the error with which `run` would be refused now. */
  preview(): string | Promise<string>;
  /** Returns what has happened. */
  run(): Promise<string>;
}

export interface OperationServices {
  readonly client: Client;
  /** Records an operation that the managers do not see. It never rejects. */
  readonly audit: (entry: Omit<AuditEntry, "timeMs">) => Promise<unknown>;
}

export interface OperationContext extends
  OperationServices,
  Pick<
    Exchange,
    "managers" | "parameters" | "received" | "remainingMs" | "principal" | "from" | "may"
  > {
  readonly requestId: string;
}
