/** This module writes a class of 30 submissions, in the forms and states in which students hand in. */

import { dirname, join } from "@std/path";
import { zipSync } from "fflate";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { VARIANT_SWITCHES } from "./variants.ts";

const read = (path: string) => Deno.readTextFileSync(join(import.meta.dirname!, path));

/** Returns the student's Raft with some switches as a single module. */
export function raftWith(...switches: string[]): string {
  return `${read("student_raft.ts")}\nexport const make = makeWith(${JSON.stringify(switches)});\n`;
}

/** The scenarios with which the class is graded. They find all the mistakes below. */
export const CLASS_SCENARIOS = ["two candidates", "late votes", "a diverged follower"];

const MISTAKES = [
  ...["own_vote_forgotten", "votes_twice", "heartbeat_clears_vote", "counts_votes_of_old_terms"],
  ...["fixed_timeout", "previous_term_ignored", "keeps_conflicts", "next_index_never_lowered"],
];

/** Writes the class. The name of each submission begins with `passes`, `fails` or `ungraded`. */
export function writeClass(folder: string): void {
  const correct = raftWith();
  const archive = (path: string, text: string) =>
    zipSync({ [path]: utf8(text), [`__MACOSX/._${path}`]: utf8("metadata") });
  const files: Record<string, string | Uint8Array> = {
    ...Object.fromEntries([
      ...Object.entries(VARIANT_SWITCHES).map(([name, switches]) => [
        `passes-${name}/raft.ts`,
        raftWith(...switches),
      ]),
      ...MISTAKES.map((name) => [`fails-${name}.ts`, raftWith(name)]),
    ]),
    "passes-nested/src/raft.ts": correct,
    "passes-windows/Raft.ts": `\uFEFF${correct.replaceAll("\n", "\r\n")}`,
    "passes-javascript/raft.js": `export { make } from "./server.ts";`,
    "passes-javascript/server.ts": correct,
    "passes-zipped.zip": archive("homework/raft.ts", correct),
    "passes-uploaded/homework.zip": archive("raft.ts", correct),
    "fails-starter/raft.ts": read("../../../docs/course/raft.ts"),
    "fails-syntax.ts": "export const make = ( => 1;",
    "fails-endless/raft.ts": "for (;;);",
    "fails-exits/raft.ts": "Deno.exit(0);",
    "fails-zipped.zip": archive("raft.ts", raftWith("votes_twice")),
    "ungraded-two/first/raft.ts": correct,
    "ungraded-two/second/raft.ts": correct,
    "ungraded-damaged.zip": archive("raft.ts", correct).slice(0, 500),
    "ungraded-report.pdf": "%PDF-1.7",
    "ungraded-notes/notes.txt": "I ran out of time.",
    ".git/raft.ts": correct,
    "__MACOSX/passes-nested/raft.ts": correct,
  };
  for (const [path, content] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(folder, path)), { recursive: true });
    Deno.writeFileSync(join(folder, path), typeof content === "string" ? utf8(content) : content);
  }
}
