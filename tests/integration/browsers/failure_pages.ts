/** This module produces the failure pages that the browser tests inspect. */

import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import { renderPage } from "../../../lib/verify/check/picture.ts";
import { controlBuild } from "../../chaos/control.ts";
import { MUTANTS } from "../../mutants/mutants.ts";
import { execute } from "../../../tools/harness/programs.ts";
import { type Bar, historyOf } from "../../verify/check/bars.ts";

/** Builds a mutant in `directory` and runs its simulator, which writes a failure page to `file`. */
export function failingSeed(directory: string, file: string) {
  const mistake = MUTANTS.find(({ name }) => name === "messages-before-their-sync")!;
  const words = ["sim", "--system", "kv", "--seed", "1", "--runs", "20", "--html", file];
  return execute([controlBuild(directory, mistake), ...words]);
}

export function staleReadPage(): string {
  const writes = Array.from({ length: 60 }, (_, input): Bar => {
    return { process: "a", f: "write", input, at: [input * 2 + 1, input * 2 + 2] };
  });
  const stale: Bar = { process: "b", f: "read", output: 1, at: [100.5, 100.6] };
  return renderPage(checkHistory(historyOf([...writes, stale]), "register"));
}
