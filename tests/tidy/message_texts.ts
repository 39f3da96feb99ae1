/**
 * These rules find code that decides by the text of an error, or that rewords one. They go by the
 * usual names of such texts, so they miss one in a variable of another name.
 */

import type { SourceFile } from "./imports.ts";

const TEXT = String
  .raw`(\b(message|reason|failure|refusal|warning|advice|sentence|reported|lastResponse)|\b(String|str|errorReason|sentenceOf)\((error|thrown|cause)\))`;

const DECISIONS = [
  String.raw`${TEXT}[?!]?\.(includes|starts[wW]ith|ends[wW]ith|match|search)\((?!"\\n")`,
  String.raw`\.(test|exec|search|match|fullmatch)\((r?".*", )?([\w.?!]+\.)?${TEXT}\)`,
  String.raw`${TEXT} [!=]==? ["\x60]\w+ `,
  String.raw`\b(error|thrown|cause)\.message [!=]== [A-Z]`,
  String.raw` in (?<!for \w+ in )(str\(\w+\)|\w+\["message"\])`,
].map((source) => new RegExp(source));

const REWORDINGS = [
  String.raw`${TEXT}[?!]?\s*\.replace(All)?\(`,
  String.raw`\.subn?\(.*, ([\w.]+\.)?${TEXT}\)`,
  // Whatever the variable is called, these patterns are about one of trilog's own messages.
  String.raw`\.replace(All)?\(\s*/\^?Cannot `,
  String.raw`\.replace(All)?\(\s*/ [a-z]+ .*\$/`,
  // A row of a table pairs a pattern for words with their replacement.
  String.raw`\[\s*/.*[a-z] [a-z-].*/[a-z]*,\s*["'\x60]`,
  String.raw`\(\s*(re\.compile\()?r".*[a-z] [a-z-].*"\)?,\s*[rf]?"`,
].map((source) => new RegExp(source, "g"));

const MAY_DECIDE = [
  // These read texts of a runtime, the operating system or another program, which have no code.
  "lib/base/platform/deno_file_system.ts",
  "lib/base/tls_rejection.ts",
  "lib/cli/work/deno_endpoint.ts",
  "lib/consensus/diagnosis/member_contacts.ts",
  "lib/consensus/net/tcp_bound.ts",
  "lib/course/scenarios/exceptions.ts",
  "lib/monitor/explain/findings/outage.ts",
  "lib/terminal/system_errors.ts",
  "lib/verify/check/history_forms.ts",
  "python/src/trilog/_worker/wrappers.py",
  // These add a value to a message unless it has that value already.
  "lib/apps/replicated_app/repl.ts",
  "lib/client/connection/partition_errors.ts",
  // Like tests, the workloads check what users are told.
  "lib/verify/sim/mix/",
];

const MAY_REWORD = [
  // These shorten or explain the errors of a student's program.
  "lib/course/grade/results.ts",
  "lib/course/languages/go/traces.ts",
  "lib/course/languages/python/trilog_guest/submission.py",
  "lib/course/scenarios/exceptions.ts",
  // These adjust a full stop, a capital letter or a prefix where they quote a text.
  "lib/client/search/find_job.ts",
  "lib/monitor/explain/cluster.ts",
  "lib/verify/failure/failure.ts",
];

function checked(files: readonly SourceFile[], exempt: readonly string[]): SourceFile[] {
  return files.filter(({ path }) =>
    /^(lib|cmd|python\/src)\/(?!.*\/vendor\/).*\.(ts|js|py)$/.test(path) &&
    !exempt.some((part) => path.includes(part))
  );
}

export function decisionsByText(files: readonly SourceFile[]): string[] {
  return checked(files, MAY_DECIDE).flatMap(({ path, text }) =>
    text.split("\n")
      .filter((line) => DECISIONS.some((pattern) => pattern.test(line)))
      .map((line) => `${path} needs a code, a subcode or a field instead of: ${line.trim()}`)
  );
}

export function rewordingsByPattern(files: readonly SourceFile[]): string[] {
  return checked(files, MAY_REWORD).flatMap(({ path, text }) =>
    REWORDINGS.flatMap((pattern) => [...text.matchAll(pattern)])
      .map(([code]) => `${path} needs a phrase and a wording instead of: ${code}`)
  );
}
