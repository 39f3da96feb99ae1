/**
 * This `deno lint` rule finds a handler of a rejection that neither reads the error nor does
 * anything else, such as `.catch(() => null)`. Deno's own rule `no-empty` demands a comment in an
 * empty `catch` block, and `suppressedWithoutReason` does the same for Python.
 */

import type { SourceFile } from "./imports.ts";

type Node = Deno.lint.Node;

/** The position of the handler of a rejection among the arguments of each method. */
const HANDLER_POSITIONS = new Map([["catch", 0], ["then", 1]]);

/** Whether code has no effect, and at most gives a fallback value. */
function isInert(node: Node | null): boolean {
  if (node?.type === "BlockStatement") return node.body.every(isInert);
  if (node?.type === "ReturnStatement") return isInert(node.argument);
  if (node?.type === "UnaryExpression") return isInert(node.argument);
  if (node?.type === "TSAsExpression") return isInert(node.expression);
  return node === null ||
    /^(Literal|Identifier|(Array|Member|New|Object)Expression)$/.test(node.type);
}

export const discardedError: Deno.lint.Rule = {
  create: (context) => ({
    CallExpression({ callee: called, arguments: given }) {
      // Deno wraps every link of an optional chain, such as `a?.catch`.
      const callee = called.type === "ChainExpression" ? called.expression : called;
      if (callee.type !== "MemberExpression" || callee.property.type !== "Identifier") return;
      const handler = given[HANDLER_POSITIONS.get(callee.property.name) ?? -1];
      if (handler?.type !== "ArrowFunctionExpression" && handler?.type !== "FunctionExpression") {
        return;
      }
      const [error] = handler.params;
      // The rule `no-unused-vars` reports any other parameter that is not read.
      const readsError = error && !(error.type === "Identifier" && error.name.startsWith("_"));
      if (readsError || !isInert(handler.body)) return;
      context.report({
        node: handler,
        message: "This handler discards its error",
        hint: "Report the error, log it with logFailure, or say why it is harmless with " +
          "ignoreBecause of lib/base/async/ignored_failures.ts",
      });
    },
  }),
};

const BROAD_ERROR = String.raw`[^\n]*\b(?:Base|Trilog)?(?:Exception|(?<=Trilog)Error)\b[^\n#]*`;
const SUPPRESSION = new RegExp(
  String.raw`^(.*)\n *(?:with (?:contextlib\.)?suppress\(${BROAD_ERROR}:$|` +
    String.raw`except(?:${BROAD_ERROR})?:\n *(?:pass|continue)$)`,
  "gm",
);

/** Reports Python that discards every exception, or every error of trilog, without a comment. */
export function suppressedWithoutReason(files: readonly SourceFile[]): string[] {
  return files.filter(({ path }) => /^(lib|python\/src)\/.*\.py$/.test(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(SUPPRESSION)].filter(([, before]) => !before.trim().startsWith("#"))
        .map(() => `${path} discards errors without a comment that gives the reason`)
    );
}
