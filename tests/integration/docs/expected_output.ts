/**
 * This module turns the output that a page shows into a regular expression. The expression is valid
 * both in JavaScript and for `grep -P`.
 */

const NUMBER = String.raw`\d[\d,]*(?:\.\d+)?`;

/** The patterns of values that differ from run to run. Each matches any other of its kind. */
const VARYING = [
  String.raw`\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?`,
  String.raw`\b\d\d:\d\d:\d\d(?:\.\d+)?`,
  String.raw`\b${NUMBER} ?(?:[KMG]?i?B)?/s\b`,
  String.raw`\b(?:${NUMBER} ?(?:us|µs|ms|s|min|m|h|d))+\b`,
  String.raw`\b\d{13,}\b`,
];

const TOKEN_PATTERN = new RegExp(`(\\.\\.\\.| +|${VARYING.join("|")})`);

function patternOfToken(token: string): string {
  if (token === "...") return String.raw`[\s\S]*`;
  if (token.startsWith(" ")) return " +";
  return VARYING.find((pattern) => new RegExp(`^${pattern}$`).test(token))!;
}

function patternOfLine(line: string): string {
  if (line.trim() === "...") return String.raw`(?:.*\n)*`;
  const pieces = line.trim().split(TOKEN_PATTERN).map((piece, at) =>
    at % 2 === 1 ? patternOfToken(piece) : piece.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&")
  );
  return String.raw` *${pieces.join("")} *\r?\n`;
}

/** Returns the pattern of these lines, without anchors. It expects a newline after the last one. */
export function patternOfOutput(lines: readonly string[]): string {
  return lines.map(patternOfLine).join("");
}
