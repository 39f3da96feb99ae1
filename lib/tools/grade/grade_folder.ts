/** Grades a folder, or hands the course out into it, and says what came of that. */

import type { Invocation, Words } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { grade, handOut } from "./grading.ts";
import { passedOf } from "./results.ts";

interface GradeFolderFlags {
  readonly assignment: readonly string[] | undefined;
  readonly seeds: number;
  readonly limit: number;
  readonly total: number;
  readonly out: string;
  readonly pseudonyms: boolean;
  readonly handOut: boolean;
}

export async function gradeFolder(
  { flags, args: { folder }, json, terminal }: Invocation<GradeFolderFlags, Words<"folder">>,
): Promise<number> {
  if (flags.handOut) {
    const names = await handOut(folder);
    await terminal.print(`${folder} has ${names.join(", ")}`);
    return exitStatus.done;
  }
  const { assignment: assignments = [], seeds, limit: limitMs, out, pseudonyms = false } = flags;
  const options = { folder, assignments, seeds, limitMs, totalMs: flags.total, out, pseudonyms };
  const graded = await grade(options, async (one) => {
    const first = one.marks.find(({ passed }) => !passed);
    const why = first === undefined
      ? ""
      : `; ${first.name}: ${first.message}${first.where === null ? "" : ` (${first.where})`}`;
    const line = `${one.name}: ${passedOf(one)} of ${one.marks.length} scenarios passed${why}`;
    await terminal.print(json ? JSON.stringify(one) : line);
  });
  if (!json) await terminal.print(`the grades are in ${out}: open ${out}/index.html`);
  const isWhole = graded.every((one) => passedOf(one) === one.marks.length);
  return isWhole ? exitStatus.done : exitStatus.failed;
}
