/** This `deno lint` plugin limits the length of functions, so that each fits on a screen. */

export const MAX_FUNCTION_LINES = 70;

const TESTS = import.meta.dirname!.replace(/tidy$/, "");

const plugin: Deno.lint.Plugin = {
  name: "tidy",
  rules: {
    "function-length": {
      create(context) {
        if (context.filename.startsWith(TESTS)) return {};
        const check = (node: Deno.lint.Node): void => {
          const lines = context.sourceCode.getText(node).split("\n").length;
          if (lines <= MAX_FUNCTION_LINES) return;
          const [start] = node.range;
          const message = `This function has ${lines} lines, more than ${MAX_FUNCTION_LINES}`;
          context.report({ range: [start, start + 1], message });
        };
        return {
          ArrowFunctionExpression: check,
          FunctionDeclaration: check,
          FunctionExpression: check,
        };
      },
    },
  },
};

export default plugin;
