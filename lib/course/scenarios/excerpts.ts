/** This module extracts the source lines of a submission that caused a failure. */

import { pathToFileURL } from "node:url";
import type { Excerpt } from "../../verify/failure/recording.ts";
import { languageOf } from "../languages/language.ts";

const MAX_EXCERPTS = 3;
const LINES_BEFORE = 4;
const LINES_AFTER = 1;
const MAX_LINE_CHARACTERS = 160;
/** Matches a frame of the submission in a stack trace, and captures its URL and line number. */
const FRAME_PATTERN = /(file:\S*?\/submission\/[^\s():]+):(\d+)/g;
/** Matches the first line of a method or function. */
const DECLARATION_PATTERN =
  /^\s*(?!(?:if|else|for|while|switch|catch)\b)(?:\w+ )*#?\w+\([^()]*\)\s*[:{]/;

/** Returns the submission's frames in a stack trace, innermost first, such as `raft.ts:88`. */
export function locationsIn(stack: string): string[] {
  return [...stack.matchAll(FRAME_PATTERN)].map(([, url, line]) => `${fileNameOf(url)}:${line}`);
}

function fileNameOf(url: string): string {
  return url.replace(/^.*?\/submission\//, "");
}

/**
 * Returns excerpts for the submission's frames in a stack trace, innermost first. The result starts
 * at the first excerpt that matches `relevant`. That skips helper functions, such as those that
 * persist state or set a timer.
 */
export function excerptsOf(stack: string, relevant: RegExp = /./): Excerpt[] {
  const frames = stack.matchAll(FRAME_PATTERN);
  const all = [...frames].flatMap(([, url, line]) => excerptAt(url, () => Number(line)));
  const first = Math.max(0, all.findIndex((excerpt) => relevant.test(ownTextOf(excerpt))));
  return all.slice(first, first + MAX_EXCERPTS);
}

/** Returns the text of an excerpt without the lines that belong to neighbouring functions. */
function ownTextOf({ line, first, lines }: Excerpt): string {
  const starts = lines.flatMap((text, at) => DECLARATION_PATTERN.test(text) ? [at] : []);
  const own = line - first;
  return lines.slice(starts.findLast((at) => at <= own), starts.find((at) => at > own)).join();
}

/**
 * Returns the start of the server's `handle` method. This excerpt is shown if no stack trace was
 * captured for a faulty response. In Go, the handler is the method that `request` names.
 */
export function handlerIn(path: string, request = ""): Excerpt[] {
  const method = /^[^:]*:\s*"?\w+\.(\w+)/.exec(request)?.[1];
  const declaration = languageOf(path) === "go" && method !== undefined
    ? new RegExp(`^func\\s*\\([^)]*\\)\\s*${method}\\(`)
    : /^\s*(?:public |async |def )*handle\s*\(/;
  const isHandleDeclaration = (text: string) => declaration.test(text);
  return excerptAt(pathToFileURL(path).href, (lines) => lines.findIndex(isHandleDeclaration) + 1);
}

function excerptAt(url: string, lineIn: (lines: readonly string[]) => number): Excerpt[] {
  let all: string[];
  try {
    all = Deno.readTextFileSync(new URL(url)).split(/\r?\n/);
  } catch {
    // The path may be invalid, because a submission can write its own stack traces.
    return [];
  }
  const line = lineIn(all);
  if (line < 1) return [];
  const first = Math.max(1, line - LINES_BEFORE);
  const lines = all.slice(first - 1, line + LINES_AFTER)
    .map((text) => text.slice(0, MAX_LINE_CHARACTERS));
  return [{ file: fileNameOf(url), line, first, lines }];
}
