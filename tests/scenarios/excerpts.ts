/** The lines of a submission that a failure comes from. */

import { pathToFileURL } from "node:url";
import type { Excerpt } from "../../lib/tools/failure/recording.ts";

const MOST_EXCERPTS = 3;
const LINES_BEFORE = 4;
const LINES_AFTER = 1;
const MOST_CHARACTERS = 160;

/**
 * Those in a stack, the innermost first. Helpers that store or set a timer are passed over, up to the
 * first place that speaks `about` the matter.
 */
export function excerptsOf(stack: string, about: RegExp = /./): Excerpt[] {
  const places = stack.matchAll(/(file:\S*?\/submission\/[^\s():]+):(\d+)/g);
  const all = [...places].flatMap(([, url, line]) => excerptAt(url, () => Number(line)));
  const first = Math.max(0, all.findIndex(({ lines }) => about.test(lines.join())));
  return all.slice(first, first + MOST_EXCERPTS);
}

/** Where a server takes its requests: for an answer that left no other trace. */
export function handlerIn(path: string): Excerpt[] {
  const isHead = (text: string) => /^\s*(?:public |async )*handle\s*\(/.test(text);
  return excerptAt(pathToFileURL(path).href, (lines) => lines.findIndex(isHead) + 1);
}

function excerptAt(url: string, lineIn: (lines: readonly string[]) => number): Excerpt[] {
  let all: string[];
  try {
    all = Deno.readTextFileSync(new URL(url)).split(/\r?\n/);
  } catch {
    // A stack is text that the submission may have written itself.
    return [];
  }
  const line = lineIn(all);
  if (line < 1) return [];
  const first = Math.max(1, line - LINES_BEFORE);
  const lines = all.slice(first - 1, line + LINES_AFTER)
    .map((text) => text.slice(0, MOST_CHARACTERS));
  return [{ file: url.replace(/^.*?\/submission\//, ""), line, first, lines }];
}
