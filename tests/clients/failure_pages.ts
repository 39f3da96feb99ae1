/** Failures whose pages are looked at. */

import { checkHistory } from "../../lib/tools/check/linearizability.ts";
import { pictureOf } from "../../lib/tools/check/picture.ts";
import { controlBuild } from "../chaos/control.ts";
import { MUTANTS } from "../mutants/mutants.ts";
import { execute } from "../programs.ts";
import { type Bar, historyOf } from "../tools/check/bars.ts";

/** Runs the simulator of a build with a mistake, made in `directory`; it writes its page to `file`. */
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
  return pictureOf(checkHistory(historyOf([...writes, stale]), "register"));
}
