/** How a line that a person types becomes a request, and how the answer reads. */

import { textOf, utf8 } from "../../../base/bytes.ts";
import { bankApp } from "../../../apps/bank/application.ts";
import { kvApp } from "../../../apps/kv/application.ts";
import type { AnyApplication } from "../../../apps/replicated_app/application.ts";
import { Language as AppLanguage } from "../../../apps/replicated_app/language.ts";
import { formatOutcome } from "../../../apps/replicated_app/repl.ts";
import type { LabSystem } from "./run_plan.ts";

/** A request to a node's service, and how its answer reads. */
export interface Request {
  readonly method: "command" | "query";
  readonly body: Uint8Array;
  readonly answerText: (answer: Uint8Array) => string;
}

export interface Language {
  /** The request that a line asks for; a text says what is wrong with the line. */
  parse(line: string, requestId: string): Request | string;

  readonly examples: readonly string[];
}

const words: Language = {
  parse: (line) =>
    line.trim() === "read"
      ? { method: "query", body: utf8(""), answerText: textOf }
      : { method: "command", body: utf8(line.trim()), answerText: textOf },

  examples: ["x", "y", "read"],
};

/** The commands of a bank or a store, as its terminal takes them and shows their answers. */
function languageOf(application: AnyApplication, examples: readonly string[]): Language {
  const language = new AppLanguage(application, undefined);
  const { commands } = application.options;
  return {
    parse(line, requestId) {
      const parsed = language.line(line);
      if (parsed === null) return "type a command";
      if (!parsed.ok) return parsed.failure.message;
      // The application checks the fields of its own requests and answers.
      // deno-lint-ignore no-explicit-any
      const request: any = parsed.request;
      const answerText = (bytes: Uint8Array) => {
        // deno-lint-ignore no-explicit-any
        const answer: any = application.decodeAnswer(bytes);
        if (answer.kind === "refused") return `refused: ${answer.code.replaceAll("_", " ")}`;
        const shown = formatOutcome(language, { ok: true, request, answer }, "line");
        return (shown instanceof Uint8Array ? textOf(shown) : shown) ?? "nothing";
      };
      const { kind, page } = commands[request.op] ?? {};
      if (kind === "change") {
        const command = { ...request, requestId: request.requestId ?? requestId };
        return { method: "command", body: application.encodeCommand(command), answerText };
      }
      if (kind !== "question") return `the lab takes commands such as ${examples.join(", ")}`;
      const question = page === undefined ? request : { op: request.op, ...page(request) };
      return { method: "query", body: application.encodeQuestion(question), answerText };
    },

    examples,
  };
}

/** A partition of the queue has a client of its own; see `client.ts`. */
export const LANGUAGES: Readonly<Record<Exclude<LabSystem, "queue">, Language>> = {
  log: words,
  atm: languageOf(bankApp, ["deposit alice 5", "transfer alice bob 2", "accounts"]),
  kv: languageOf(kvApp, ["set color blue", "get color", "cas color blue red"]),
};
