/** Checks the history in a file, and prints the verdict. */

import { TrilogError } from "../../base/errors.ts";
import { jsonText } from "../../base/json.ts";
import { systemClock } from "../../base/system_clock.ts";
import { fileText } from "../../base/text_encoding.ts";
import type { ModelName } from "./models/models.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { readTextFile, writeTextFile } from "../cli/deno_text_file.ts";
import { exitStatus } from "../cli/program.ts";
import { printError, printLines, type Terminal } from "../cli/terminal.ts";
import { counted, roundedDuration, roundedSize } from "../cli/units.ts";
import { explain } from "./explain.ts";
import { type History, readHistory } from "./history.ts";
import { checkWithPauses } from "./history_check.ts";
import type { CheckReport, Verdict } from "./linearizability.ts";
import { pictureOf } from "./picture.ts";

const STATUS: Readonly<Record<Verdict, number>> = {
  linearizable: exitStatus.done,
  not_linearizable: exitStatus.failed,
  unknown: exitStatus.noAnswer,
};

interface CheckFileFlags {
  readonly model: ModelName;
  readonly html: string | undefined;
  readonly budget: number;
  readonly memory: number;
}

export async function checkFile(
  { args, flags, json, terminal }: Invocation<CheckFileFlags, Words<"history">>,
): Promise<number> {
  const startMs = systemClock.monotonicMs();
  const elapsedMs = () => systemClock.monotonicMs() - startMs;
  const text = await readText(args.history, terminal);
  const history = await unreadableIsUsage(() => readHistory(text));
  const report = await unreadableIsUsage(() =>
    checkWithPauses(history.operations, flags.model, {
      memoryBytes: flags.memory,
      isOutOfTime: () => elapsedMs() > flags.budget,
    })
  );
  if (flags.html !== undefined) writeTextFile(flags.html, pictureOf(report));
  if (json) await terminal.print(jsonText(reportObject(history, report, elapsedMs())));
  else {
    await printLines(terminal, explain(report));
    await terminal.flush();
    const cost = `${roundedDuration(elapsedMs())} and ${roundedSize(report.peakMemoryBytes)}`;
    printError(terminal, `${counted(report.configurations, "configuration")} in ${cost}`);
  }
  return STATUS[report.verdict];
}

function reportObject({ form }: History, report: CheckReport, elapsedMs: number) {
  const { verdict, model, operations, parts, violation, exhausted, configurations } = report;
  return {
    verdict,
    model,
    form,
    operations,
    objects: parts.length,
    configurations,
    elapsedMs: Math.round(elapsedMs),
    ...(exhausted === null ? {} : { exhausted }),
    ...(violation === null ? {} : {
      key: violation.part.name,
      isSmallest: violation.isSmallest,
      window: violation.window,
      longestOrder: violation.part.order.map(({ number }) => number),
    }),
  };
}

/** The status of what is not linearizable must not be that of a history that cannot be read. */
async function unreadableIsUsage<T>(run: () => T | Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (thrown) {
    if (!(thrown instanceof TrilogError) || thrown.code !== "malformed") throw thrown;
    throw new TrilogError("usage", thrown.message, { cause: thrown });
  }
}

/** The text of a file, or what is piped in where `path` is `-`. */
async function readText(path: string, { stdin }: Terminal): Promise<string> {
  if (path !== "-") return readTextFile(path);
  return fileText(await new Response(stdin).bytes(), "standard input", "usage");
}
