/**
 * This rule finds code that decides by the text of an error. It goes by the usual names of such
 * texts, so it misses one in a variable of another name.
 */

import type { SourceFile } from "./imports.ts";

const TEXT = String
  .raw`(\b(message|reason|failure|warning|sentence|reported|lastResponse)|\b(String|str|errorReason)\((error|thrown|cause)\))`;

const MATCHES = [
  String.raw`${TEXT}[?!]?\.(includes|starts[wW]ith|ends[wW]ith|match|search)\(`,
  String.raw`\.(test|exec|search|match|fullmatch)\((r?".*", )?([\w.?!]+\.)?${TEXT}\)`,
  String.raw`${TEXT} [!=]==? ["\x60]\w+ `,
  String.raw`\b(error|thrown|cause)\.message [!=]== [A-Z]`,
  String.raw` in (?<!for \w+ in )(str\(\w+\)|\w+\["message"\])`,
].map((source) => new RegExp(source));

const EXEMPT = [
  // These read the texts of earlier releases.
  "/compat/",
  "python/src/trilog/_compat.py",
  // These read texts of a runtime or the operating system, which come without a code.
  "lib/base/platform/deno_file_system.ts",
  "lib/base/tls_rejection.ts",
  "lib/cli/work/deno_endpoint.ts",
  "lib/course/scenarios/exceptions.ts",
  "lib/monitor/explain/findings/outage.ts",
  "lib/terminal/system_errors.ts",
  "python/src/trilog/_worker/wrappers.py",
  // These read what another process has printed.
  "lib/cli/up/up.ts",
  "lib/verify/check/history_forms.ts",
  // These only shorten a message, or avoid saying a thing twice in it.
  "lib/apps/replicated_app/repl.ts",
  "lib/consensus/node/member_service.ts",
  "lib/consensus/diagnosis/member_contacts.ts",
  "lib/client/connection/partition_errors.ts",
  "lib/coordinator/workflows/service/sent_messages.ts",
  "lib/verify/chaos/picture.ts",
  "lib/verify/failure/view.ts",
  // Like tests, the workloads check what users are told.
  "lib/verify/sim/mix/",
];

export function decisionsByText(files: readonly SourceFile[]): string[] {
  return files.filter(({ path }) =>
    /^(lib|cmd|python\/src)\/(?!.*\/vendor\/).*\.(ts|js|py)$/.test(path) &&
    !EXEMPT.some((part) => path.includes(part))
  )
    .flatMap(({ path, text }) =>
      text.split("\n")
        .filter((line) => MATCHES.some((pattern) => pattern.test(line)))
        .map((line) => `${path} needs a code, a subcode or a field instead of: ${line.trim()}`)
    );
}
