/**
 * This module implements `trilog check`, which reads a history (a record of clients' requests and
 * responses) from a file, checks whether it is linearizable, and prints the verdict.
 */

import { toArrayBuffer } from "@std/streams";
import { TrilogError } from "../../base/errors.ts";
import { jsonText } from "../../base/encoding/json.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { fileText } from "../../base/text/text_encoding.ts";
import type { ModelName } from "./models/models.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { readTextFile, writeTextFile } from "../../terminal/deno_text_file.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError, printLines, type Terminal } from "../../terminal/terminal.ts";
import { counted, roundedDuration, roundedSize } from "../../base/text/units.ts";
import { explain } from "./explain.ts";
import { type History, readHistory } from "./history.ts";
import { checkHistoryAsync } from "./history_check.ts";
import type { CheckReport, Verdict } from "./linearizability.ts";
import { renderPage } from "./picture.ts";

const STATUS: Readonly<Record<Verdict, number>> = {
  linearizable: exitStatus.done,
  not_linearizable: exitStatus.failed,
  unknown: exitStatus.noResponse,
};

interface CheckFileFlags {
  readonly model: ModelName;
  readonly html: string | undefined;
  readonly budget: number;
  readonly memory: number;
}

export async function checkFile(
  { args, flags, json, terminal }: Invocation<CheckFileFlags, RequiredArgs<"history">>,
): Promise<number> {
  const startMs = systemClock.monotonicMs();
  const elapsedMs = () => systemClock.monotonicMs() - startMs;
  const text = await readText(args.history, terminal);
  const history = await withMalformedAsUsageError(() => readHistory(text));
  const report = await withMalformedAsUsageError(() =>
    checkHistoryAsync(history.operations, flags.model, {
      memoryBytes: flags.memory,
      isOutOfTime: () => elapsedMs() > flags.budget,
    })
  );
  if (flags.html !== undefined) writeTextFile(flags.html, renderPage(report));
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

/**
 * Reports an unreadable history as a usage error, so that the command's exit status differs from
 * the status for a history that is not linearizable.
 */
async function withMalformedAsUsageError<T>(run: () => T | Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (thrown) {
    if (!(thrown instanceof TrilogError) || thrown.code !== "malformed") throw thrown;
    throw new TrilogError("usage", thrown.message, { cause: thrown });
  }
}

/** Reads the text of a file, or standard input if `path` is `-`. */
async function readText(path: string, { stdin }: Terminal): Promise<string> {
  if (path !== "-") return readTextFile(path);
  return fileText(new Uint8Array(await toArrayBuffer(stdin)), "standard input", "usage");
}
