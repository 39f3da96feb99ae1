/** This module tells the user of a client that its default addresses may be the wrong ones. */

import type { Context } from "../../terminal/command.ts";
import type { Repl, Reply } from "../../terminal/repl.ts";
import { printError } from "../../terminal/terminal.ts";

/** Prints `advice` once, when a command first finds its servers unavailable. */
export function withOutageAdvice(
  repl: Repl,
  { terminal, json }: Pick<Context, "terminal" | "json">,
  advice: string,
): Repl {
  let isAdvised = json;
  const advise = <Result extends Reply | null>(reply: Result) => {
    if (isAdvised || reply?.code !== "unavailable") return reply;
    isAdvised = true;
    printError(terminal, `trilog: ${advice}`);
    return reply;
  };
  return {
    line: (line) => repl.line(line).then(advise),
    words: (words) => repl.words(words).then(advise),
    unreadable: (error) => repl.unreadable(error),
  };
}
