/**
 * This module finds code that mixes the kinds of time in `lib/base/time/time_kinds.ts`. TypeScript accepts
 * any two numbers as operands, and a sum loses its type, so this check asks the compiler for the types
 * and follows them through arithmetic and constants.
 *
 * `deno run -A --no-lock FILE [EXAMPLE...]` prints one line for each problem in the source of the
 * servers and in the examples. For the examples, it also prints the errors of the compiler.
 */

import { QUEUE_FOLDERS } from "./imports.ts";

/** The name is not a literal import, so that the compiler stays out of the dependencies of trilog. */
const TYPESCRIPT = "npm:typescript@5.9.3";
const { default: ts } = await import(TYPESCRIPT);

const ROOT = import.meta.dirname!.replace(/tests\/tidy$/, "");
const OPTIONS = {
  strict: true,
  allowImportingTsExtensions: true,
  noEmit: true,
  types: [],
  lib: ["lib.esnext.d.ts"],
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.Preserve,
};

/** The libraries export these members, whose type must therefore remain `number`. */
const PUBLIC_TIMES = {
  "lib/base/time/clock.ts monotonicMs": "monotonic",
  "lib/base/time/clock.ts wallMs": "wall",
  "lib/protocol/batch/batch_reader.ts timestampMs": "date",
};
/** These modules compute one kind of time from the others. */
const CONVERTERS =
  /\/multiraft\/time\/(cluster_time|disciplined_clock|log_clock|peer_clocks|time_steps)\.ts$/;
const CALENDAR_KINDS = ["date", "wall", "cluster", "settled"];

const { SyntaxKind: Syntax } = ts;
const CHECKED_OPERATORS = ["<", "<=", ">", ">=", "===", "!==", "-", "+"];
const KEEPS_KIND = /^Math\.(min|max|floor|ceil|round)$/;
/** Only expressions with such a name are examined, because asking for a type is slow. */
const NAMES_A_TIME = /Ms\b|[tT]ime|Date|corrected|Of\(/;

/** A date may be compared with any time of the calendar. */
function areComparable(left: string, right: string): boolean {
  const kinds = [left, right];
  return left === right ||
    (kinds.includes("date") && kinds.every((kind) => CALENDAR_KINDS.includes(kind)));
}

class TimeKinds {
  readonly problems: string[] = [];

  constructor(private readonly checker: ts.TypeChecker) {}

  visit = (node: ts.Node): void => {
    if (ts.isBinaryExpression(node) && CHECKED_OPERATORS.includes(node.operatorToken.getText())) {
      this.checkOperands(node, [node.left, node.right]);
    } else if (ts.isCallExpression(node) && KEEPS_KIND.test(node.expression.getText())) {
      this.checkOperands(node, node.arguments);
    } else if (ts.isCallExpression(node)) node.arguments.forEach((one) => this.checkUse(one));
    else if (ts.isPropertyAssignment(node)) this.checkUse(node.initializer);
    else if (ts.isShorthandPropertyAssignment(node)) this.checkUse(node.name);
    else if (ts.isReturnStatement(node) && node.expression) this.checkUse(node.expression);
    ts.forEachChild(node, this.visit);
  };

  private checkOperands(node: ts.Node, operands: readonly ts.Expression[]): void {
    const [first, ...others] = operands.flatMap((operand) => this.kindOf(operand) ?? []);
    const other = others.find((kind) => !areComparable(first, kind));
    if (other !== undefined) this.report(node, `mixes ${first} with ${other}`);
  }

  private checkUse(value: ts.Expression): void {
    const kind = this.kindOf(value);
    const expected = kind && this.kindOfType(this.checker.getContextualType(value));
    if (!kind || !expected || kind === expected) return;
    if (expected === "date" && CALENDAR_KINDS.includes(kind)) return;
    this.report(value, `uses ${kind} as ${expected}`);
  }

  private report(node: ts.Node, problem: string): void {
    const file = node.getSourceFile();
    const { line } = file.getLineAndCharacterOfPosition(node.getStart());
    this.problems.push(`${file.fileName.replace(ROOT, "")}:${line + 1} ${problem}`);
  }

  /** Returns null for a duration, and for a number of unknown kind. */
  private kindOf(node: ts.Expression): string | null {
    if (ts.isParenthesizedExpression(node)) return this.kindOf(node.expression);
    if (ts.isConditionalExpression(node)) {
      return this.kindOf(node.whenTrue) ?? this.kindOf(node.whenFalse);
    }
    if (ts.isBinaryExpression(node)) return this.kindOfOperation(node);
    if (ts.isCallExpression(node) && KEEPS_KIND.test(node.expression.getText())) {
      return node.arguments.map((one) => this.kindOf(one)).find(Boolean) ?? null;
    }
    if (ts.isAsExpression(node)) return this.kindOfType(this.checker.getTypeAtLocation(node));
    if (ts.isNonNullExpression(node)) return this.kindOf(node.expression);
    const callee = ts.isCallExpression(node) ? node.expression : node;
    const name = ts.isPropertyAccessExpression(callee) ? callee.name : callee;
    if (!ts.isIdentifier(name) || !NAMES_A_TIME.test(`${name.text}(`)) return null;
    return this.kindOfType(this.checker.getTypeAtLocation(node)) ??
      this.kindOfDeclaration(name, callee !== node);
  }

  private kindOfOperation({ left, operatorToken: { kind }, right }: ts.BinaryExpression) {
    if (kind === Syntax.MinusToken) {
      // The difference of two times is a duration, even if the kind of the second is unknown.
      const isTime = this.kindOf(right) !== null ||
        /(At|[sS]ince|[sS]tart\w*|wall|monotonic)Ms\b/.test(right.getText());
      return isTime ? null : this.kindOf(left);
    }
    const keepsKind = [Syntax.PlusToken, Syntax.QuestionQuestionToken, Syntax.BarBarToken];
    return keepsKind.includes(kind) ? this.kindOf(left) ?? this.kindOf(right) : null;
  }

  private kindOfDeclaration(name: ts.Identifier, isCalled: boolean): string | null {
    const symbol = ts.isShorthandPropertyAssignment(name.parent)
      ? this.checker.getShorthandAssignmentValueSymbol(name.parent)
      : this.checker.getSymbolAtLocation(name);
    const declaration = symbol?.declarations?.[0];
    if (declaration === undefined) return null;
    if (ts.isVariableDeclaration(declaration)) {
      const { type, initializer } = declaration;
      const isConstant = ts.getCombinedNodeFlags(declaration) & ts.NodeFlags.Const;
      return isConstant && !isCalled && !type && initializer ? this.kindOf(initializer) : null;
    }
    if (ts.isMethodSignature(declaration) !== isCalled) return null;
    const path = declaration.getSourceFile().fileName.replace(ROOT, "");
    return PUBLIC_TIMES[`${path} ${name.text}`] ?? null;
  }

  private kindOfType(type: ts.Type | undefined): string | null {
    for (const member of type?.isUnion() ? type.types : type ? [type] : []) {
      const brand = member.isIntersection() && member.getProperty("timeKind");
      if (!brand) continue;
      const kinds = this.checker.typeToString(this.checker.getTypeOfSymbol(brand));
      return kinds.includes('"date"') ? "date" : kinds.match(/"(\w+)"/)![1];
    }
    return null;
  }
}

/** Returns the source files of servers, which are the only code that has several kinds of time. */
function serverSources(): string[] {
  const folders = ["consensus", ...QUEUE_FOLDERS, "apps", "server"].map((name) =>
    `${ROOT}lib/${name}`
  );
  return folders.flatMap((folder) => ts.sys.readDirectory(folder, [".ts"]));
}

const examples = Deno.args.map((path) => Deno.realPathSync(path));
const paths = [...serverSources(), ...examples];
const program = ts.createProgram(paths, OPTIONS);
const kinds = new TimeKinds(program.getTypeChecker());
for (const path of paths) if (!CONVERTERS.test(path)) kinds.visit(program.getSourceFile(path)!);
for (const path of examples) {
  for (const { file, start } of program.getSemanticDiagnostics(program.getSourceFile(path))) {
    const { line } = file.getLineAndCharacterOfPosition(start);
    kinds.problems.push(`${path}:${line + 1} does not compile`);
  }
}
for (const problem of kinds.problems) console.log(problem);
Deno.exitCode = kinds.problems.length === 0 ? 0 : 1;
