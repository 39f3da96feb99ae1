/**
 * This module runs an application's commands at a terminal and formats the outcomes for people and
 * scripts.
 */

import type { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import type { Layout, Repl, Reply } from "../../terminal/repl.ts";
import type { AnyApplication, RequestOf } from "./application.ts";
import type { Outcome } from "./client.ts";
import type { CommonRequest } from "./common.ts";
import type { Failure, Language, Parsed } from "./language.ts";

export class AppRepl<App extends AnyApplication, Style> implements Repl {
  /** `run` executes a request and never rejects. */
  constructor(
    private readonly language: Language<App, Style>,
    private readonly run: (request: RequestOf<App> | CommonRequest) => Promise<Outcome<App>>,
  ) {}

  async line(line: string): Promise<Reply | null> {
    const parsed = this.language.line(line);
    return parsed === null ? null : await this.reply(parsed);
  }

  async words(words: readonly string[]): Promise<Reply> {
    return await this.reply(this.language.words(words));
  }

  unreadable({ code, message }: TrilogError): Reply {
    return this.replyOf({ ok: false, failure: { op: "", code, message } });
  }

  private async reply(parsed: Parsed<RequestOf<App> | CommonRequest>): Promise<Reply> {
    return this.replyOf(parsed.ok ? await this.run(parsed.request) : parsed);
  }

  private replyOf(outcome: Outcome<App>): Reply {
    return {
      code: outcome.ok ? null : outcome.failure.code,
      quit: outcome.ok && outcome.request.op === "quit",
      show: (layout) => formatOutcome(this.language, outcome, layout),
    };
  }
}

/**
 * Formats an outcome without a final newline. Depending on the layout, the result is one JSON
 * object, several lines for a terminal, or a single line for a pipe. A stored value is returned as
 * raw bytes. Returns null if there is nothing to print.
 */
export function formatOutcome<App extends AnyApplication, Style>(
  { application, commands, style }: Language<App, Style>,
  outcome: Outcome<App>,
  layout: Layout,
): string | Uint8Array | null {
  if (!outcome.ok) {
    const { failure } = outcome;
    const { op } = failure;
    const command = Object.hasOwn(commands, op) ? commands[op] : undefined;
    if (layout !== "json") {
      return command?.silentCode === failure.code ? null : failureText(failure);
    }
    // `op` can be any user input. JSON would escape it, but it is truncated to keep the output
    // readable.
    const displayedOp = command !== undefined || op === "" ? op : visible(op).slice(1, -1);
    return JSON.stringify({ ok: false, ...failure, op: displayedOp });
  }
  const { request, answer: response } = outcome;
  const { view } = commands[request.op].response ?? {};
  if (view === undefined) return null;
  if (layout === "json") {
    return JSON.stringify({ ok: true, op: request.op, ...view.json(response, request, style) });
  }
  const lines = view.lines(response, request, style);
  const separator = layout === "line" ? application.options.separator ?? "\n" : "\n";
  if (lines instanceof Uint8Array) return lines;
  return lines.length === 0 ? null : lines.join(separator);
}

function failureText({ code, message, requestId, leader }: Failure): string {
  const leaderHint = leader === undefined || message.includes(leader)
    ? ""
    : `; the leader is ${leader}`;
  const retryHint = requestId === undefined
    ? ""
    : `; repeat it with --request-id ${requestId}, so that it takes effect only once`;
  return `error ${code}: ${message}${leaderHint}${retryHint}`;
}
