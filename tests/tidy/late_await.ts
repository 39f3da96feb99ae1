/**
 * This `deno lint` rule finds a promise that is stored in a variable, and is awaited only after
 * another `await`. If it rejects in between, it has no handler, and the process ends with a stack
 * trace. A lint rule has no types, so it recognises a promise by the way in which it is used.
 */

type Node = Deno.lint.Node;

const FUNCTIONS = ["ArrowFunctionExpression", "FunctionDeclaration", "FunctionExpression"];
const CHAINING = ["then", "catch", "finally"];
const COMBINING = ["all", "allSettled", "any", "race"];

function parentOf(node: Node): Node | undefined {
  return (node as { parent?: Node }).parent;
}

function functionOf(node: Node): number {
  let outer = parentOf(node);
  while (outer && !FUNCTIONS.includes(outer.type)) outer = parentOf(outer);
  return outer?.range[0] ?? -1;
}

function methodOf(node: Node): string | null {
  if (node.type !== "CallExpression" || node.callee.type !== "MemberExpression") return null;
  return node.callee.property.type === "Identifier" ? node.callee.property.name : null;
}

/** Whether an expression starts work, and has no handler for its failure. */
function mayReject(node: Node): boolean {
  if (node.type === "ConditionalExpression") {
    return mayReject(node.consequent) || mayReject(node.alternate);
  }
  if (node.type === "LogicalExpression") return mayReject(node.left) || mayReject(node.right);
  if (node.type === "ChainExpression") return mayReject(node.expression);
  if (node.type === "ArrayExpression") return node.elements.some((one) => one && mayReject(one));
  if (node.type !== "CallExpression") return node.type === "ImportExpression";
  const method = methodOf(node);
  if (method === "resolve") return false;
  if (method === "then") return node.arguments.length < 2;
  const isMarked = node.callee.type === "Identifier" && node.callee.name === "awaitedLater";
  return method !== "catch" && method !== "allSettled" && !isMarked;
}

function isUsedAsPromise(node: Node): boolean {
  const parent = parentOf(node)!;
  if (parent.type === "MemberExpression") {
    return parent.property.type === "Identifier" && CHAINING.includes(parent.property.name);
  }
  if (parent.type === "ArrayExpression" || parent.type === "SpreadElement") {
    return isUsedAsPromise(parent);
  }
  return parent.type === "AwaitExpression" || COMBINING.includes(methodOf(parent) ?? "");
}

export const lateAwait: Deno.lint.Rule = {
  create(context) {
    const started: Deno.lint.VariableDeclarator[] = [];
    const names = new Set<string>();
    const uses: Deno.lint.Identifier[] = [];
    const waits: { readonly node: Node; readonly position: number }[] = [];
    const check = (declarator: Deno.lint.VariableDeclarator) => {
      const { name } = declarator.id as Deno.lint.Identifier;
      const [start, end] = [declarator.range[1], parentOf(parentOf(declarator)!)!.range[1]];
      const own = uses.filter((use) =>
        use.name === name && use.range[0] >= start && use.range[1] <= end
      );
      const isLate = own.some(isUsedAsPromise) &&
        waits.some(({ node, position }) =>
          position > start && position <= own[0].range[0] &&
          functionOf(node) === functionOf(declarator)
        );
      if (!isLate) return;
      context.report({
        node: declarator.id,
        message: `${name} has no handler while something else is awaited`,
        hint:
          "Await both with Promise.all, or start it with awaitedLater of lib/base/async/awaited_later.ts",
      });
    };
    return {
      VariableDeclarator(node) {
        if (node.id.type !== "Identifier" || !node.init || !mayReject(node.init)) return;
        started.push(node);
        names.add(node.id.name);
      },
      Identifier(node) {
        if (!names.has(node.name)) return;
        const { parent } = node;
        const isProperty = parent.type === "MemberExpression" && !parent.computed &&
          parent.property.range[0] === node.range[0];
        if (!isProperty) uses.push(node);
      },
      AwaitExpression: (node) => void waits.push({ node, position: node.range[1] }),
      ForOfStatement(node) {
        if (node.await) waits.push({ node, position: node.right.range[1] });
      },
      "Program:exit": () => started.forEach(check),
    };
  },
};
