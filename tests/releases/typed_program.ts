/**
 * This script records a strict TypeScript program that depends on all public types of a release in
 * `interface/types.txt`. `types_test.ts` compiles it against later versions. `SOURCE` is a checkout of
 * the release. A record is a set of lines, so each statement has one line and may stand anywhere.
 *
 *     deno run -A --no-lock tests/releases/typed_program.ts SOURCE
 *
 * It follows the exports through properties, elements, parameters and results. Of an overloaded
 * function it sees the last signature. A program uses each type in one or both of two ways:
 *
 * - It _reads_ what the library gives it, and handles exactly the members that a union has today.
 * - It _writes_ what it gives to the library, with only the fields that are required today.
 *
 * Every exported type is read. It is also written, unless it is an object with methods that no
 * function accepts. `JobCounts` therefore cannot gain a required field, but `Queue` can gain a method.
 */

import { join, resolve } from "@std/path";
import { writeRecord } from "./records.ts";
import { type Member, type Place, TypeReader } from "./type_reader.ts";

const PRELUDE = `// deno-lint-ignore-file
declare const some: never;
declare function reads<_Actual extends Handled, Handled>(): void;
declare function writes<Actual>(value: Actual): void;
declare function given<Type>(): Type;
type Callable = (...parameters: never) => unknown;
type ElementOf<T> = T extends AsyncIterable<infer E> ? E : T extends Iterable<infer E> ? E : never;`;

/** Recursive types such as `JsonValue` are followed no further than this. */
const MAX_DEPTH = 8;

/** Error codes are an open set. A union of them is recognised by this member. */
const ERROR_CODE = '"outcome_unknown"';

class ProgramWriter {
  readonly lines: string[] = [];
  private readonly visited = new Set<string>();
  private readonly names = new Set<string>();
  private queue: Place[] = [];

  constructor(private readonly reader: TypeReader) {}

  /** Each round declares a name for every queued place, and asks the compiler for their types. */
  write(): void {
    for (const place of this.reader.exports) this.enqueue(place);
    for (let depth = 0; depth < MAX_DEPTH && this.queue.length > 0; depth += 1) {
      const places = this.queue;
      this.queue = [];
      this.lines.push(...places.map(({ name, expression }) => `type ${name} = ${expression};`));
      this.reader.compile([PRELUDE, ...this.lines.filter((line) => line.startsWith("type "))]);
      for (const place of places) this.visit(place);
    }
  }

  private enqueue(place: Place): void {
    let name = place.name.replaceAll(/\W/g, "_");
    while (this.names.has(name)) name += "_";
    this.names.add(name);
    this.queue.push({ ...place, name });
  }

  private visit(place: Place): void {
    const members = this.reader.membersOf(place);
    if (members === null) return;
    const isData = members.every(({ hasMethods }) => !hasMethods);
    const isCallback = place.isExportedType && members.every(({ isFunction }) => isFunction);
    const uses = isCallback
      ? ["write"]
      : place.isExportedType && isData
      ? ["read", "write"]
      : [place.use];
    for (const use of uses as Place["use"][]) {
      if (use === "read") this.handleMembers(place, members);
      for (const member of members) {
        const path = members.length === 1 ? place.name : `Extract<${place.name}, ${member.shape}>`;
        this.visitMember({ ...place, use }, member, path);
      }
    }
  }

  private handleMembers({ name }: Place, members: readonly Member[]): void {
    const handled = new Set(members.map(({ shape }) => shape));
    if (handled.has(ERROR_CODE)) handled.add("string");
    this.lines.push(`reads<${name}, ${[...handled].join(" | ")}>();`);
  }

  private visitMember(place: Place, member: Member, path: string): void {
    const { name, use } = place;
    if (use === "write" && member.isExact) {
      this.lines.push(`writes<${name}>(given<${member.shape}>());`);
    }
    if (member.exported !== null) {
      const isNew = use === "write" && this.isFirstVisit(`write ${member.exported.expression}`);
      if (isNew) this.enqueue({ ...member.exported, use, isExportedType: false });
      return;
    }
    if (use === "write" && member.isInternal) return;
    if (member.identity !== null && !this.isFirstVisit(`${use} ${member.identity}`)) return;
    if (use === "write" && member.requiredFields !== null) {
      const fields = member.requiredFields.map((field) => `${JSON.stringify(field)}: some`);
      this.lines.push(`writes<${path}>({ ${fields.join(", ")} });`);
    }
    if (use === "read" && member.requiredArguments !== null) {
      this.lines.push(
        `given<${path}>()(${Array(member.requiredArguments).fill("some").join(", ")});`,
      );
    }
    for (const part of member.partsOf(path, use)) {
      const opposite = use === "read" ? "write" : "read";
      this.enqueue({
        name: `${name}_${part.name}`,
        expression: part.expression,
        use: part.isParameter ? opposite : use,
      });
    }
  }

  private isFirstVisit(key: string): boolean {
    return this.visited.size < this.visited.add(key).size;
  }
}

const source = resolve(Deno.args[0]);
const { exports } = JSON.parse(Deno.readTextFileSync(join(source, "deno.json")));
const modules = Object.entries<string>(exports).filter(([name]) => name !== ".")
  .map(([name, path]) => ({ name: name.slice(2), path: join(source, path) }))
  .map((module) => ({ ...module, identifier: module.name.replaceAll("/", "_") }));
const paths = new Map(modules.map(({ identifier, path }) => [identifier, path]));
const writer = new ProgramWriter(new TypeReader(paths));
writer.write();
writeRecord("types", [
  "// Generated by tests/releases/typed_program.ts. Do not edit this file.",
  ...modules.map(({ name, identifier }) => `import type * as ${identifier} from "trilog/${name}";`),
  ...PRELUDE.split("\n"),
  ...writer.lines,
]);
