/**
 * This module converts a line that the user types into a request for the simulated system, and
 * formats the response.
 */

import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import { bankApp } from "../../../apps/bank/application.ts";
import { kvApp } from "../../../apps/kv/application.ts";
import type { AnyApplication } from "../../../apps/replicated_app/application.ts";
import { Language as AppLanguage } from "../../../apps/replicated_app/language.ts";
import { formatOutcome } from "../../../apps/replicated_app/repl.ts";
import type { LabSystem } from "./run_plan.ts";

/** A request to a node's service, with the function that formats its response. */
export interface Request {
  readonly method: "command" | "query";
  readonly body: Uint8Array;
  readonly formatResponse: (response: Uint8Array) => string;
}

export interface Language {
  /** Parses a line into a request, or returns an error message. */
  parse(line: string, requestId: string): Request | string;

  readonly examples: readonly string[];
}

const wordLogLanguage: Language = {
  parse: (line) =>
    line.trim() === "read"
      ? { method: "query", body: utf8(""), formatResponse: textOf }
      : { method: "command", body: utf8(line.trim()), formatResponse: textOf },

  examples: ["x", "y", "read"],
};

/**
 * Returns the command language of the bank or the key-value store, with the same syntax and output
 * as that application's interactive terminal.
 */
function languageOf(application: AnyApplication, examples: readonly string[]): Language {
  const language = new AppLanguage(application, undefined);
  const { commands } = application.options;
  return {
    parse(line, requestId) {
      const parsed = language.line(line);
      if (parsed === null) return "type a command";
      if (!parsed.ok) return parsed.failure.message;
      // The application validates the fields of its own requests and responses.
      // deno-lint-ignore no-explicit-any
      const request: any = parsed.request;
      const formatResponse = (bytes: Uint8Array) => {
        // deno-lint-ignore no-explicit-any
        const response: any = application.decodeResponse(bytes);
        if (response.kind === "refused") return `refused: ${response.code.replaceAll("_", " ")}`;
        const formatted = formatOutcome(language, { ok: true, request, answer: response }, "line");
        return (formatted instanceof Uint8Array ? textOf(formatted) : formatted) ?? "nothing";
      };
      const { kind, page } = commands[request.op] ?? {};
      if (kind === "change") {
        const command = { ...request, requestId: request.requestId ?? requestId };
        return { method: "command", body: application.encodeCommand(command), formatResponse };
      }
      if (kind !== "question") return `the lab accepts commands such as ${examples.join(", ")}`;
      const query = page === undefined ? request : { op: request.op, ...page(request) };
      return { method: "query", body: application.encodeQuery(query), formatResponse };
    },

    examples,
  };
}

/**
 * The command language of each system. The queue is missing because it has its own client; see
 * `client.ts`.
 */
export const LANGUAGES: Readonly<Record<Exclude<LabSystem, "queue">, Language>> = {
  log: wordLogLanguage,
  atm: languageOf(bankApp, ["deposit alice 5", "transfer alice bob 2", "accounts"]),
  kv: languageOf(kvApp, ["set color blue", "get color", "cas color blue red"]),
};
