/**
 * This module builds test submissions. Each is the minimal Raft solution in one file, optionally
 * with a mistake.
 */

import { join } from "@std/path";

const HEAD = `const utf8 = (text: string) => new TextEncoder().encode(text);
const textOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
export const make = (...given) => new SmallRaft(...given);

`;

type Change = readonly [find: string, put: string];

export const VOTES_TWICE: readonly Change[] = [
  ["return this.vote === null || this.vote === candidate;", "return true;"],
  [
    "this.vote = from;",
    "this.vote = from;\n    console.log(`n${this.me + 1} votes for`, from + 1);",
  ],
];

export const MISSPELT: readonly Change[] = [["this.see(answer.term);", "this.sea(answer.term);"]];

export function solution(changes: readonly Change[] = []): string {
  const source = Deno.readTextFileSync(join(import.meta.dirname!, "../../scenarios/small_raft.ts"));
  return changes.reduce((text, [find, put]) => {
    if (!text.includes(find)) throw new Error(`the solution has no ${find}`);
    return text.replace(find, () => put);
  }, HEAD + source.slice(source.indexOf("interface Entry")));
}
