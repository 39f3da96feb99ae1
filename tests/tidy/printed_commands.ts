/**
 * This rule finds a name that is put into a printed command as it is. It goes by the line, so it
 * misses a command whose words and name are joined elsewhere.
 */

import type { SourceFile } from "./imports.ts";

const COMMANDS = [
  "group (describe|set|keys|pause|resume|reset|delete|dead)",
  "job (list|show|result|results|logs|retry|rerun|cancel|promote|search|signal)",
  "topic (create|alter|describe|delete)",
  "schedule (list|set|delete|run)",
  "cluster (drain|remove|remove-manager|replace-manager|recover|move)",
  "explain|why|work|consume|produce",
].join("|");
/** Constants are written in capitals, and are no user's names. */
const RAW_NAME = String.raw`\$?\{(?!argument_?[wW]ord\(|\w+\|argumentWord|[A-Z])`;
const COMMAND = new RegExp(`(trilog |(command|Command|args|words)\\W.*\`)(${COMMANDS}) `);
const MISTAKES = [
  new RegExp(`${COMMAND.source}${RAW_NAME}`),
  new RegExp(`${COMMAND.source}.*--(topic|group|history|dead-letters|outcomes) ${RAW_NAME}`),
];

export function unprotectedNames(files: readonly SourceFile[]): string[] {
  return files.filter(({ path }) => /^(lib|python\/src)\/.*\.(ts|js|py)$/.test(path)).flatMap(
    ({ path, text }) =>
      text.replaceAll(/\$\{\s+/g, "${").split("\n").filter((line) =>
        MISTAKES.some((pattern) => pattern.test(line))
      )
        .map((line) => `${path} must use argumentWord or flagWord in: ${line.trim()}`),
  );
}
