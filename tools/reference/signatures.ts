/** This module turns the output of `deno doc --json` back into the syntax of TypeScript. */

export interface JsDoc {
  readonly doc?: string;
  readonly tags?: readonly { readonly kind: string; readonly doc?: string }[];
}

/** A type, whose `value` has a different shape for each `kind`. */
export interface TsType {
  readonly kind: string;
  // deno-lint-ignore no-explicit-any
  readonly value: any;
}

interface Parameter {
  readonly kind: string;
  readonly name?: string;
  readonly optional?: boolean;
  readonly tsType?: TsType;
  /** The parameter itself, if this node only gives it a default value. */
  readonly left?: Parameter;
}

export interface Callable {
  readonly params?: readonly Parameter[];
  readonly returnType?: TsType;
  readonly typeParams?: readonly { readonly name: string; readonly default?: TsType }[];
}

/** A constructor, method, accessor or property. */
export interface Member extends Callable {
  readonly name: string;
  readonly kind?: string;
  readonly jsDoc?: JsDoc;
  readonly accessibility?: string;
  readonly isStatic?: boolean;
  readonly optional?: boolean;
  readonly tsType?: TsType;
  /** The signature of a method of a class. */
  readonly functionDef?: Callable;
}

const LINE_WIDTH = 96;
const OPERATORS: Readonly<Record<string, string | undefined>> = { union: "|", intersection: "&" };

export function typeText({ kind, value }: TsType): string {
  switch (kind) {
    case "keyword":
      return value;
    case "literal":
      return JSON.stringify(value[value.kind]);
    case "typeRef": {
      const parameters = value.typeParams?.map(typeText).join(", ");
      return parameters === undefined ? value.typeName : `${value.typeName}<${parameters}>`;
    }
    case "typeQuery":
      return `typeof ${value}`;
    case "array":
      return `${typeText(value)}[]`;
    case "tuple":
      return `[${value.map(typeText).join(", ")}]`;
    case "union":
      return value.map(typeText).join(" | ");
    case "intersection":
      return value.map(typeText).join(" & ");
    case "conditional":
      return `${typeText(value.checkType)} extends ${typeText(value.extendsType)} ? ` +
        `${typeText(value.trueType)} : ${typeText(value.falseType)}`;
    case "parenthesized":
      return `(${typeText(value)})`;
    case "typeOperator":
      return `${value.operator} ${typeText(value.tsType)}`;
    case "indexedAccess":
      return `${typeText(value.objType)}[${typeText(value.indexType)}]`;
    case "fnOrConstructor":
      return `(${value.params.map(parameterText).join(", ")}) => ${typeText(value.tsType)}`;
    case "typeLiteral":
      return `{ ${literalMembers(value).join("; ")} }`;
    case "infer":
      return `infer ${value.typeParam.name}`;
    case "mapped": {
      const renaming = value.nameType ? ` as ${typeText(value.nameType)}` : "";
      const key = `[${value.typeParam.name} in ${typeText(value.typeParam.constraint)}${renaming}]`;
      return `{ ${propertyText({ ...value, name: key })} }`;
    }
    default:
      throw new Error(
        `Cannot print a type of kind ${kind}: add it to tools/reference/signatures.ts`,
      );
  }
}

function literalMembers(
  { properties = [], methods = [], indexSignatures = [] }: Partial<Record<string, Member[]>>,
): string[] {
  return [
    ...properties.map(propertyText),
    ...methods.map((method) => signature(method.name, method)),
    ...indexSignatures.map(({ params, tsType }) =>
      `[${parameterText(params![0])}]: ${typeText(tsType!)}`
    ),
  ];
}

/** Returns the type of a property. If it is optional, `| undefined` adds nothing for a reader. */
export function propertyType({ tsType, optional }: Member): string {
  const text = typeText(tsType!);
  return optional ? text.replace(/ \| undefined$/, "") : text;
}

function propertyText(property: Member): string {
  return `${property.name}${property.optional ? "?" : ""}: ${propertyType(property)}`;
}

function parameterText(parameter: Parameter): string {
  // A destructured parameter has no name.
  const { name = "options", optional, tsType } = parameter.left ?? parameter;
  const isOptional = optional || parameter.left !== undefined;
  return `${name}${isOptional ? "?" : ""}: ${typeText((tsType ?? parameter.tsType)!)}`;
}

/** Returns the signature of a function, with one parameter per line if it is long. */
export function signature(name: string, { params = [], returnType, typeParams }: Callable): string {
  const generics = typeParams?.map((parameter) =>
    parameter.name + (parameter.default ? ` = ${typeText(parameter.default)}` : "")
  );
  const start = generics?.length ? `${name}<${generics.join(", ")}>(` : `${name}(`;
  const end = returnType === undefined ? ")" : `): ${typeText(returnType)}`;
  const parameters = params.map(parameterText);
  const line = start + parameters.join(", ") + end;
  if (line.length <= LINE_WIDTH) return line;
  return [start, ...parameters.map((text) => `  ${text},`), end].join("\n");
}

/** Returns the declaration of a type alias, with one alternative per line if it is long. */
export function aliasText(name: string, type: TsType): string {
  const line = `type ${name} = ${typeText(type)}`;
  const operator = OPERATORS[type.kind];
  if (line.length <= LINE_WIDTH) return line;
  if (type.kind === "conditional") return line.replaceAll(/ : (?![^{]*\})/g, "\n  : ");
  if (operator === undefined) return line;
  const parts = (type.value as TsType[]).map((part) => `  ${operator} ${typeText(part)}`);
  return [`type ${name} =`, ...parts].join("\n");
}
