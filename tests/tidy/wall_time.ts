/**
 * This `deno lint` rule finds an assertion that limits a duration on the real clock, which a busy
 * processor or a slow disk can exceed at any time. A lower limit is allowed, because no delay breaks
 * it. A lint rule has no types, so it follows durations by the names of their variables.
 */

type Node = Deno.lint.Node;

const ELAPSED = /(?<![.\w])(nowMs|performance\.now|Date\.now|systemClock\.monotonicMs)\(\) - \w/;
const NAME = /(?<![.\w])[a-z]\w*/gi;

/** Returns the operands that a condition requires to be small. */
function limitedOperands(node: Node): Node[] {
  if (node.type === "LogicalExpression") return [node.left, node.right].flatMap(limitedOperands);
  if (node.type !== "BinaryExpression") return [];
  if (node.operator === "<" || node.operator === "<=") return [node.left];
  return node.operator === ">" || node.operator === ">=" ? [node.right] : [];
}

export const wallTime: Deno.lint.Rule = {
  create(context) {
    const textOf = (node: Node) => context.sourceCode.getText(node);
    const durations = new Set<string>();
    const limited: Node[] = [];
    const noteAssignment = (target: Node, value: Node | null) => {
      if (value === null || value.type.endsWith("FunctionExpression")) return;
      if (ELAPSED.test(textOf(value))) durations.add(textOf(target));
    };
    const isDuration = (text: string) =>
      ELAPSED.test(text) ||
      [text, ...text.match(NAME) ?? []].some((name) => durations.has(name));
    return {
      VariableDeclarator: ({ id, init }) => noteAssignment(id, init),
      AssignmentExpression: ({ left, right }) => noteAssignment(left, right),
      CallExpression({ callee, arguments: [first] }) {
        if (callee.type !== "Identifier" || first === undefined) return;
        if (callee.name === "assert") limited.push(...limitedOperands(first));
        else if (callee.name.startsWith("assertLess")) limited.push(first);
      },
      "Program:exit"() {
        for (const node of limited.filter((operand) => isDuration(textOf(operand)))) {
          context.report({
            node,
            message: "This assertion limits a duration on the real clock",
            hint: "Use virtual time, or processorMs of tests/support/processor_time.ts",
          });
        }
      },
    };
  },
};
