/** This module reads the text that Go's compiler and runtime print about a submission. */

import type { Frame, Wait } from "../guest.ts";
import type { CompileError } from "./sources.ts";

/** Matches a position in the submission. The build gives each file such a name (`sources.ts`). */
const POSITION = /[\\/]submission[\\/](.+?\.go):(\d+)/i;

const WAIT_KINDS: readonly (readonly [RegExp, Wait["kind"]])[] = [
  [/^\S+ \d+ \[chan send/, "send"],
  [/^sync\.\(\*WaitGroup\)\.Wait/m, "group"],
  [/^course\/labrpc\.\(\*ClientEnd\)\.Call/m, "call"],
  [/^\S+ \d+ \[sync\.(RW)?Mutex/, "lock"],
  [/^\S+ \d+ \[sleep/, "sleep"],
  [/^\S+ \d+ \[(chan receive|select)/, "receive"],
];

export function frameIn(text: string): Frame | null {
  const [, file, line] = POSITION.exec(text) ?? [];
  return file === undefined ? null : { file: file.replaceAll("\\", "/"), line: Number(line) };
}

function framesIn(goroutine: string): Frame[] {
  return goroutine.split("\n").flatMap((line) => line.startsWith("\t") && frameIn(line) || []);
}

function goroutinesIn(stacks: string): string[] {
  return stacks.split(/^(?=goroutine \d+ )/m).filter((part) => /^goroutine \d+ /.test(part));
}

/** Returns the submission's frames in the goroutine that was running, innermost first. */
export function runningFrames(stacks: string): Frame[] {
  const active = goroutinesIn(stacks).filter((text) => /^.*\[(running|runnable)/.test(text));
  return active.map(framesIn).find((frames) => frames.length > 0) ?? [];
}

export function waitsIn(stacks: string): Wait[] {
  return goroutinesIn(stacks).flatMap((text) => {
    const frames = framesIn(text);
    const asksForState = /\.GetState\(.*\n.*\ncourse\/guest\.launch/.test(text);
    if (frames.length === 0 || asksForState) return [];
    const kind = WAIT_KINDS.find(([pattern]) => pattern.test(text))?.[1] ?? "signal";
    const isInMake = /^reflect\.Value\.Call\(.*\n.*\ncourse\/guest\.launch\(/m.test(text);
    return [{ kind, frames, isInMake }];
  });
}

/** Finds the report of a panic or a fatal error in the last output of a program. */
export function crashIn(output: string): { name: string; message: string; frames: Frame[] } | null {
  const report = [...output.matchAll(/(?<!\t)(panic|fatal error): (.*)/g)].at(-1);
  if (report === undefined) return null;
  const frames = runningFrames(output.slice(report.index));
  return { name: report[1], message: report[2], frames };
}

/** Reads the output of a failed build. The list is empty if it does not blame the submission. */
export function compileErrorsIn(output: string): CompileError[] {
  // An indented line without a position continues an error, as in "have (int)" and "want ()".
  const lines = output.replaceAll(/\r?\n\t+(?!\t|.*\.go:\d)/g, "; ").split("\n");
  const errors = [...new Set(lines)].flatMap((line) => {
    const frame = frameIn(line);
    const message = line.replace(/^.*?\.go:\d+(:\d+)?(\[.*?\])?: /, "")
      .replaceAll(/\S*[\\/]submission[\\/]/g, "").trim();
    return frame === null ? [] : [{ message, locations: [`${frame.file}:${frame.line}`] }];
  });
  if (errors.length > 0) return errors;
  // The go command itself finds some mistakes, such as two packages in one folder.
  const isOwnFault = /student[\\/]p\d|^\.[\\/]main\.go:/m.test(output);
  const text = output.replaceAll(/\S*student[\\/]p\d+[\\/]?/g, "").replaceAll(/\s+/g, " ");
  return isOwnFault ? [{ message: text.trim(), locations: [] }] : [];
}
