/** This module asks TypeScript's compiler for the structure of a checkout's public types. */

/** The name is not a literal import, so that only the recording of a release downloads it. */
const TYPESCRIPT = "npm:typescript@5.9.3";
const { default: ts } = await import(TYPESCRIPT);

const PROBE = "/probe.ts";
const COMPILER_OPTIONS = {
  strict: true,
  exactOptionalPropertyTypes: true,
  allowImportingTsExtensions: true,
  noEmit: true,
  types: [],
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.Preserve,
};

/** A type that a program can reach from the exports. */
export interface Place {
  readonly name: string;
  readonly expression: string;
  readonly use: "read" | "write";
  readonly isExport?: boolean;
  readonly isExportedType?: boolean;
}

/** A property, an element, a parameter or a result. */
export interface Part {
  readonly name: string;
  readonly expression: string;
  readonly isParameter?: boolean;
}

/** One member of a union, or the whole of any other type. */
export interface Member {
  /** A type that tells this member from the others, without naming anything that is private. */
  readonly shape: string;
  /** Whether `shape` is the member itself. */
  readonly isExact: boolean;
  /** The export that this member refers to. */
  readonly exported: Place | null;
  /** Identifies a type that is declared in the checkout. */
  readonly identity: string | null;
  readonly isFunction: boolean;
  readonly hasMethods: boolean;
  /** Whether only the library can create a value. */
  readonly isInternal: boolean;
  readonly requiredFields: readonly string[] | null;
  readonly requiredArguments: number | null;
  partsOf(path: string, use: Place["use"]): Part[];
}

const PLAIN: Omit<Member, "shape"> = {
  isExact: false,
  exported: null,
  identity: null,
  isFunction: false,
  hasMethods: false,
  isInternal: false,
  requiredFields: null,
  requiredArguments: null,
  partsOf: () => [],
};

export class TypeReader {
  readonly exports: Place[] = [];
  /** The exported types, by the position of their declarations. */
  private readonly exportedTypes = new Map<string, Place>();
  private readonly files = new Map<string, unknown>();
  private readonly aliases = new Map<string, unknown>();
  private checker;

  /** `modules` maps the name of each entry point to its file. */
  constructor(private readonly modules: ReadonlyMap<string, string>) {
    const program = this.compile([]);
    for (const [module, path] of modules) {
      const file = this.checker.getSymbolAtLocation(program.getSourceFile(path));
      for (const symbol of this.checker.getExportsOfModule(file)) this.addExport(module, symbol);
    }
  }

  /** Compiles type aliases, whose names `membersOf` then knows. */
  compile(lines: readonly string[]) {
    const imports = [...this.modules].map(([name, path]) => `import * as ${name} from "${path}";`);
    const probe = ts.createSourceFile(
      PROBE,
      [...imports, ...lines].join("\n"),
      ts.ScriptTarget.ESNext,
      true,
    );
    const host = ts.createCompilerHost(COMPILER_OPTIONS);
    const { getSourceFile } = host;
    host.getSourceFile = (path, ...rest) =>
      path === PROBE
        ? probe
        : this.files.getOrInsertComputed(path, () => getSourceFile(path, ...rest));
    const program = ts.createProgram([PROBE], COMPILER_OPTIONS, host);
    this.checker = program.getTypeChecker();
    for (const alias of probe.statements.filter(ts.isTypeAliasDeclaration)) {
      this.aliases.set(alias.name.text, alias.type);
    }
    return program;
  }

  /** Returns null for a type that allows everything or nothing. */
  membersOf({ name, isExport }: Place): Member[] | null {
    const type = this.checker.getTypeFromTypeNode(this.aliases.get(name));
    const { Any, Unknown, Never, Void } = ts.TypeFlags;
    if (type.flags & (Any | Unknown | Never | Void)) return null;
    return type.isUnion()
      ? type.types.map((member) => this.memberOf(member, false))
      : [this.memberOf(type, isExport === true)];
  }

  private addExport(module: string, exported): void {
    const { Alias, Type, Value } = ts.SymbolFlags;
    const symbol = exported.flags & Alias ? this.checker.getAliasedSymbol(exported) : exported;
    const [name, path] = [`${module}_${exported.name}`, `${module}.${exported.name}`];
    const common = { use: "read", isExport: true } as const;
    if (symbol.flags & Value) {
      this.exports.push({ ...common, name: `${name}_value`, expression: `typeof ${path}` });
    }
    if (!(symbol.flags & Type)) return;
    const parameters = symbol.declarations[0].typeParameters?.map(() => "any").join(", ");
    const expression = parameters === undefined ? path : `${path}<${parameters}>`;
    const place = { ...common, name, expression, isExportedType: true };
    this.exports.push(place);
    this.exportedTypes.getOrInsert(positionOf(symbol), place);
  }

  private memberOf(type, isExport: boolean): Member {
    const { checker } = this;
    if (isPrimitive(type)) return { ...PLAIN, shape: checker.typeToString(type), isExact: true };
    const symbol = type.aliasSymbol ?? type.symbol;
    const exported = this.exportedTypes.get(positionOf(symbol));
    if (exported !== undefined && !isExport) {
      return { ...PLAIN, shape: exported.expression, isExact: true, exported };
    }
    const [signature] = type.getCallSignatures().slice(-1);
    if (signature !== undefined) return functionOf(signature);
    if (checker.isTupleType(type)) {
      const partsOf = (path) =>
        checker.getTypeArguments(type).map((_, at) => ({ name: at, expression: `${path}[${at}]` }));
      return { ...PLAIN, shape: "readonly unknown[]", partsOf };
    }
    return isBuiltIn(type.symbol) ? builtInOf(type.symbol.name) : this.objectOf(type);
  }

  private objectOf(type): Member {
    const { checker } = this;
    const all = checker.getPropertiesOfType(type);
    const properties = all.filter(isPublic);
    const typeOf = (property) => checker.getNonNullableType(checker.getTypeOfSymbol(property));
    const isMethod = (property) => typeOf(property).getCallSignatures().length > 0;
    const required = properties.filter((property) => !isOptional(property));
    const fields = required.map((property) => {
      const field = checker.getTypeOfSymbol(property);
      const isTag = field.isStringLiteral() || field.flags & ts.TypeFlags.BooleanLiteral;
      return `${JSON.stringify(property.name)}: ${isTag ? checker.typeToString(field) : "unknown"}`;
    });
    const hasMethods = required.some(isMethod) ||
      Boolean(type.symbol?.flags & ts.SymbolFlags.Class);
    const isNamed = Boolean(type.symbol?.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.Class));
    const isHidden = isNamed && hasMethods && !this.exportedTypes.has(positionOf(type.symbol));
    const withoutFields = type.getStringIndexType()
      ? "{ readonly [key: string]: unknown }"
      : "object";
    const partsOf = (path, use) => [
      // An optional function is a callback, which a program writes but does not call.
      ...properties.filter((one) => use === "write" || !(isOptional(one) && isMethod(one)))
        .filter((one) => !isBuiltIn(one))
        .map(({ name }) => ({ name, expression: `${path}[${JSON.stringify(name)}]` })),
      ...type.getStringIndexType() ? [{ name: "entry", expression: `${path}[string]` }] : [],
    ];
    return {
      ...PLAIN,
      shape: fields.length === 0 ? withoutFields : `{ ${fields.join("; ")} }`,
      identity: `${positionOf(type.symbol)} ${checker.typeToString(type)}`,
      hasMethods,
      isInternal: isHidden || all.some((one) => !isPublic(one) && !isOptional(one)) ||
        Boolean(type.symbol?.flags & ts.SymbolFlags.Class),
      requiredFields: required.map(({ name }) => name),
      partsOf,
    };
  }
}

function functionOf({ parameters, minArgumentCount }): Member {
  const partsOf = (path) => [
    ...parameters.map(({ name }, at) => ({
      name,
      expression: `Parameters<${path}>[${at}]`,
      isParameter: true,
    })),
    { name: "result", expression: `ReturnType<${path}>` },
  ];
  return {
    ...PLAIN,
    shape: "Callable",
    isFunction: true,
    requiredArguments: minArgumentCount,
    partsOf,
  };
}

function builtInOf(name: string): Member {
  if (/^Promise/.test(name)) {
    const partsOf = (path) => [{ name: "value", expression: `Awaited<${path}>` }];
    return { ...PLAIN, shape: "PromiseLike<unknown>", partsOf };
  }
  if (!/^(Readonly)?(Array|Map|Set)$|Itera|Generator/.test(name)) return { ...PLAIN, shape: name };
  const partsOf = (path) => [{ name: "element", expression: `ElementOf<${path}>` }];
  const iterable = name.startsWith("Async")
    ? "AsyncIterable<unknown>"
    : "Iterable<unknown> & object";
  return { ...PLAIN, shape: name.endsWith("Array") ? "readonly unknown[]" : iterable, partsOf };
}

function isPrimitive(type): boolean {
  return type.isIntersection() ? type.types.some(isPrimitive) : !(type.flags & ts.TypeFlags.Object);
}

/** Mapped types such as `Omit` are declared by TypeScript, but have the checkout's properties. */
function isBuiltIn(symbol): boolean {
  const file = symbol?.declarations?.[0]?.getSourceFile().fileName ?? "";
  return /\/lib\.[\w.]+\.d\.ts$/.test(file) && symbol.name !== "__type";
}

function isOptional(property): boolean {
  return Boolean(property.flags & ts.SymbolFlags.Optional);
}

function isPublic(property): boolean {
  const declaration = property.declarations?.[0];
  const modifiers = declaration === undefined ? 0 : ts.getCombinedModifierFlags(declaration);
  return !(modifiers & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !/^(#|__@|prototype$)/.test(property.name) &&
    !property.getJsDocTags().some(({ name }) => name === "internal" || name === "ignore");
}

function positionOf(symbol): string {
  const declaration = symbol?.declarations?.[0];
  return `${declaration?.getSourceFile().fileName}:${declaration?.pos}`;
}
