/**
 * A test that returns early passes without having checked anything more. This `deno lint` rule finds
 * such a return, so that a test that cannot run is declared with `ignore` and reported as skipped.
 */

type Node = Deno.lint.Node;

/** The functions whose callback is the body of a test. */
const DECLARES_TEST = /(^|\.)(test([A-Z]\w*)?|withHarness)$/;

export const earlyReturn: Deno.lint.Rule = {
  create(context) {
    const textOf = (node: Node) => context.sourceCode.getText(node);
    const isTestBody = (node: Node): boolean => {
      const owner = context.sourceCode.getAncestors(node).findLast(({ type }) =>
        type.includes("Function")
      );
      const ancestors = owner === undefined ? [] : context.sourceCode.getAncestors(owner);
      const parent = ancestors.at(-1);
      const isOption = parent?.type === "Property" && textOf(parent.key) === "fn";
      const call = isOption ? ancestors.at(-3) : parent;
      return call?.type === "CallExpression" && DECLARES_TEST.test(textOf(call.callee));
    };
    return {
      ReturnStatement(node) {
        const checksNothing = node.argument === null ||
          textOf(node.argument).startsWith("console.");
        if (!checksNothing || !isTestBody(node)) return;
        context.report({
          node,
          message: "This test passes without running to its end",
          hint: "Give the rest a test of its own, and skip it with tools/harness/skipping.ts",
        });
      },
    };
  },
};
