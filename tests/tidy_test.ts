/**
 * The house rules that a program can check: which file may import which, which globals are out of bounds.
 * Each rule is a function from files to complaints, and is shown to fail
 * on a bad sample before it is asked about the tree.
 */

import { assertEquals } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
import { dirname, join, normalize, relative } from "@std/path";
import tidy, { MAX_FUNCTION_LINES } from "./tidy/function_length.ts";
import {
  importCircles,
  importDirection,
  importsOf,
  isCode,
  knownFolders,
  LAYERS,
  libFolder,
  libFolders,
  type SourceFile,
  withoutProse,
} from "./tidy/imports.ts";

type Rule = (files: readonly SourceFile[]) => string[];

const ROOT = join(import.meta.dirname!, "..");

/** Folders and files that are PURE or MACHINE even where no first comment says so. */
const PURE_PLACES = [
  "lib/consensus/raft/",
  "lib/queue/batch/",
  "lib/consensus/net/frame.ts",
  "lib/apps/bank/machine.ts",
];
const PURE_IMPORTS = [
  "lib/base/",
  "lib/queue/batch/",
  "lib/consensus/multiraft/state_machine.ts",
  "lib/consensus/multiraft/state_stream.ts",
  "lib/apps/replicated_app/application.ts",
  "lib/apps/replicated_app/command.ts",
  "lib/apps/replicated_app/machine.ts",
  "lib/apps/replicated_app/request_memory.ts",
  "lib/apps/replicated_app/variants.ts",
];

interface Ban {
  readonly what: string;
  readonly pattern: RegExp;
  /** Where it holds. */
  readonly scope: RegExp;
  /** Files that are named for it. */
  readonly allowed: RegExp;
}

/** The simulator owns none of the folders whose matter are files and processes of a machine. */
const LIBRARY = /^lib\/(?!tools\/(chaos|credentials|grade|operations)\/)/;

const BANS: readonly Ban[] = [
  {
    what: "the clock of the machine (take a Clock)",
    // `new Date(timeMs)` only formats a given time.
    pattern: /\bDate\.now\b|\bnew Date\(\s*\)|(?<!new )\bDate\(|\bperformance\./,
    scope: LIBRARY,
    allowed: /^lib\/base\/system_clock\.ts$/,
  },
  {
    what: "timers of the machine (take a Clock)",
    pattern: /\b(setTimeout|setInterval|setImmediate)\b/,
    scope: LIBRARY,
    allowed: /^lib\/base\/system_clock\.ts$/,
  },
  {
    what: "randomness of the machine (take a Random)",
    pattern: /\bMath\.random\b|\bgetRandomValues\b|\brandomUUID\b/,
    scope: LIBRARY,
    allowed: /^lib\/base\/system_random\.ts$/,
  },
  {
    what: "Deno and Node's system modules (take a Disk, a PeerTransport, a Terminal)",
    pattern: /\bDeno\.|["']node:(fs|net|tls|os|process|child_process|timers|http)[\/"']/,
    scope: LIBRARY,
    allowed:
      /\/(deno|system)_\w+\.ts$|^lib\/consensus\/net\/(tcp|tls)\w*\.ts$|^lib\/tools\/cli\/children\.ts$/,
  },
  {
    what: "console (take a Logger or a Terminal)",
    pattern: /\bconsole\./,
    scope: /^(lib|cmd)\/|^main\.ts$/,
    allowed: /^$/,
  },
];

function bannedGlobals(files: readonly SourceFile[]): string[] {
  return files.filter(isCode).flatMap(({ path, text }) => {
    const code = withoutProse(text);
    return BANS.filter(({ scope, allowed, pattern }) =>
      scope.test(path) && !allowed.test(path) && pattern.test(code)
    ).map(({ what }) => `${path} uses ${what}`);
  });
}

function isMarkedPure(file: SourceFile): boolean {
  const firstComment = /^\s*(?:\/\*[\s\S]*?\*\/|(?:\/\/[^\n]*\n)+)/.exec(file.text)?.[0] ?? "";
  return /\b(PURE|MACHINE)\b/.test(firstComment.split("\n").slice(0, 2).join("\n"));
}

/** Folders whose files a pure file of another folder may import: they are checked as pure, too. */
const CHECKED_WITH_PURE =
  /^lib\/(queue\/(metadata|partition|protocol|http\/message)|tools\/(explain|cli\/(common_flags|units|width)))/;

/** A pure file is as pure as what it imports: files of its own folder count as pure with it. */
function pureImports(files: readonly SourceFile[]): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const pure = files.filter((file) =>
    isCode(file) && file.path.startsWith("lib/") &&
    (isMarkedPure(file) || PURE_PLACES.some((place) => file.path.startsWith(place)))
  ).map(({ path }) => path);
  const seen = new Set(pure);
  const complaints: string[] = [];
  for (const path of seen) {
    const file = byPath.get(path);
    for (const target of file === undefined ? [] : importsOf(file)) {
      if (PURE_IMPORTS.some((place) => target.startsWith(place))) continue;
      const isChecked = CHECKED_WITH_PURE.test(target);
      if (isChecked || libFolder(target) === libFolder(path)) seen.add(target);
      else complaints.push(`${path} is pure and must not import ${target}`);
    }
    if (file !== undefined && BANS.some(({ pattern }) => pattern.test(withoutProse(file.text)))) {
      complaints.push(`${path} is pure and must not touch the machine`);
    }
  }
  return complaints;
}

/** The npm package with these is not by their makers: only tests and types may use it. */
function ownStandardLibrary(files: readonly SourceFile[]): string[] {
  return files.filter(({ path, text }) =>
    isCode({ path, text }) && /^(lib|cmd|main)\b(?!\/types\/)/.test(path) &&
    /from "@std\//.test(text)
  ).map(({ path }) => `${path} imports @std (take node:path, node:fs or the runtime)`);
}

// Written in parts, so that this file does not break its own rules.
const LEFTOVER = new RegExp(`\\b(${["TO" + "DO", "FIX" + "ME", "X" + "XX"].join("|")})\\b`);
const MACHINE_PATH = new RegExp(`(^|[^\\w./-])/(${["wo" + "rk", "ro" + "ot"].join("|")})/`, "m");

function noLeftovers(files: readonly SourceFile[]): string[] {
  return files.filter(({ text }) => LEFTOVER.test(text))
    .map(({ path }) => `${path} has something left to do`);
}

function noMachinePaths(files: readonly SourceFile[]): string[] {
  return files.filter(({ text }) => MACHINE_PATH.test(text))
    .map(({ path }) => `${path} names a path of one machine`);
}

/** The map's table has one row for each folder of lib. */
function onTheMap(files: readonly SourceFile[]): string[] {
  const map = files.find(({ path }) => path === "lib/README.md");
  if (map === undefined) return ["there is no lib/README.md"];
  const rows = [...map.text.matchAll(/^\| \[?`([\w/-]+)\/`.*\|$/gm)].map(([, folder]) => folder);
  const folders = libFolders(files);
  return [
    ...folders.filter((folder) => rows.filter((row) => row === folder).length !== 1)
      .map((folder) => `lib/README.md needs one row for lib/${folder}`),
    ...rows.filter((row) => LAYERS[row] === undefined)
      .map((row) => `lib/README.md has a row for lib/${row}, which is no folder of the layers`),
  ];
}

/** Links of the documents lead to files or folders of the tree. */
function brokenLinks(files: readonly SourceFile[]): string[] {
  const paths = new Set(files.map(({ path }) => path));
  const exists = (path: string) => paths.has(path) || existsSync(join(ROOT, path));
  return files.filter(({ path }) => path.endsWith(".md")).flatMap(({ path, text }) =>
    [...text.matchAll(/\]\((?!\w+:|#)([^)#\s]+)[^)\s]*\)/g)]
      .filter(([, target]) => !exists(normalize(join(dirname(path), target))))
      .map(([, target]) => `${path} links to ${target}, which does not exist`)
  );
}

/** A file of cmd that declares a command is in main.ts's table, under its own name. */
function commandsInTable(files: readonly SourceFile[]): string[] {
  const table = files.find(({ path }) => path === "main.ts")?.text ?? "";
  return files.flatMap(({ path, text }) => {
    const [, name] = /^cmd\/([a-z_]+)(?:\/mod)?\.ts$/.exec(path) ?? [];
    if (name === undefined || !/^export const command\b/m.test(text)) return [];
    const line = `${name}: () => import("./${path}")`;
    return table.includes(line) ? [] : [`main.ts lacks ${line}`];
  });
}

/** What needs a loop, a class or a `try` is a command's work, which lib does. */
function commandsOnlyDeclare(files: readonly SourceFile[]): string[] {
  const work = /\b(for|while) \(|\btry \{|\bclass \w|\basync function\b/;
  return files.filter(({ path, text }) => path.startsWith("cmd/") && work.test(withoutProse(text)))
    .map(({ path }) => `${path} does more than declare a command: move that to lib`);
}

/** A program by its bare name, other than those of every Unix. */
const SPAWNED = /\b(?:Deno\.Command|startCommand)\(\s*"(?!(?:\/bin\/sh|sh|bash|env)")([^"]+)"/g;

/** A test that starts a program which is not installed fails, where it is to be skipped. */
function foreignPrograms(files: readonly SourceFile[]): string[] {
  const tests = /^tests\/(.*_test|(chaos|clients|e2e|promises|releases)\/.*)\.ts$/;
  return files.filter(({ path }) => tests.test(path)).flatMap(({ path, text }) =>
    [...text.matchAll(SPAWNED)]
      .map(([, name]) => `${path} starts ${name} without findProgram of tests/programs.ts`)
  );
}

/** Texts of files by their paths. */
type Samples = Readonly<Record<string, string>>;

const RULES: readonly {
  readonly sentence: string;
  readonly rule: Rule;
  /** Files that the rule must complain about, each once. */
  readonly bad: Samples;
  /** Files that look like it and are in order. */
  readonly good: Samples;
}[] = [
  {
    sentence: "imports go down the layers only",
    rule: importDirection,
    bad: {
      "lib/base/x.ts": `import { a } from "../consensus/raft/types.ts";`,
      "lib/consensus/storage/x.ts": `import type {\n  A,\n} from "../raft/core.ts";`,
      "lib/queue/client/x.ts": `export * from "../../../tests/helper.ts";`,
      "lib/tools/cli/x.ts": `const a = await import("../../../cmd/atm.ts");`,
      "tests/e2e/x_test.ts": `import "../../lib/base/bytes.ts";`,
      "cmd/x.ts": `import { a } from "../tests/a.ts";`,
    },
    good: {
      "lib/consensus/storage/x.ts": `import type { Entry } from "../raft/types.ts";`,
      "lib/base/x.ts": `// import { a } from "../consensus/raft/types.ts";`,
      "tests/base/x_test.ts": `import { a } from "../../lib/base/bytes.ts";`,
    },
  },
  {
    sentence: "no file imports itself through others",
    rule: importCircles,
    bad: { "lib/base/x.ts": `import { a } from "./x.ts";` },
    good: {
      "lib/base/x.ts": `import { a } from "./y.ts";`,
      "lib/base/y.ts": `import { a } from "./z.ts";`,
    },
  },
  {
    sentence: "every folder of lib has its place in the layers",
    rule: knownFolders,
    bad: { "lib/utilities/x.ts": "" },
    good: { "lib/README.md": "", "lib/base/x.ts": "" },
  },
  {
    sentence: "clock, randomness, disk and network come in through constructors",
    rule: bannedGlobals,
    bad: {
      "lib/consensus/raft/a.ts": "const now = Date.now();",
      "lib/consensus/raft/b.ts": "const now = new Date();",
      "lib/consensus/raft/c.ts": "const now = performance.now();",
      "lib/consensus/raft/d.ts": "setTimeout(run, 5);",
      "lib/consensus/raft/e.ts": "const x = `${Math.random()}`;",
      "lib/consensus/raft/f.ts": "Deno.exit(1);",
      "lib/consensus/raft/g.ts": `import { openSync } from "node:fs";`,
      "lib/consensus/raft/h.ts": "console.log(1);",
      "cmd/i.ts": "console.error(1);",
    },
    good: {
      "lib/base/system_clock.ts": "Date.now(); setTimeout(run, 5);",
      "lib/consensus/storage/deno_disk.ts": "Deno.openSync(path);",
      "lib/consensus/raft/a.ts": `const t = new Date(timeMs); // not Date.now()`,
      "lib/consensus/raft/b.ts": `const t = "Deno.exit";`,
      "cmd/a.ts": "Deno.exit(1);",
    },
  },
  {
    sentence: "PURE and MACHINE files import base, batch and the state machine's interface only",
    rule: pureImports,
    bad: {
      "lib/queue/metadata/a.ts": `/** PURE. */\nimport { a } from "../../consensus/net/rpc.ts";`,
      "lib/consensus/raft/d.ts": `import { a } from "../storage/disk.ts";`,
      "lib/queue/metadata/e.ts": `// PURE\nconst now = Date.now();`,
    },
    good: {
      "lib/queue/metadata/a.ts": `/** PURE. */\nimport { a } from "../../base/bytes.ts";`,
      "lib/queue/metadata/c.ts": `import { rpc } from "../../queue/client/routing.ts";`,
    },
  },
  {
    sentence: "nothing is left to do",
    rule: noLeftovers,
    bad: { "lib/base/x.ts": "// TO" + "DO: more" },
    good: { "lib/base/x.ts": "// what is left to do: nothing" },
  },
  {
    sentence: "no file names a path of one machine",
    rule: noMachinePaths,
    bad: { "README.md": "see /wo" + "rk/main" },
    good: { "README.md": "see ../network/ and a/wo" + "rk/b" },
  },
  {
    sentence: "every folder of lib has one row on the map",
    rule: onTheMap,
    bad: { "lib/apps/bank/x.ts": "" },
    good: { "lib/base/x.ts": "" },
  },
  {
    sentence: "links of documents lead somewhere",
    rule: brokenLinks,
    bad: { "docs/x.md": "see [the map](../lib/MAP.md)" },
    good: { "docs/x.md": "[a](../lib/README.md#layers) [b](https://a.b/c) [c](#d)" },
  },
  {
    sentence: "tests look for programs that not every machine has",
    rule: foreignPrograms,
    bad: {
      "tests/e2e/x_test.ts": `harness.startCommand(${'"'}kcat${'"'}, "-L")`,
      "tests/e2e/y_test.ts": `new Deno.Command(\n  ${'"'}java${'"'})`,
    },
    good: {
      "tests/e2e/x_test.ts": `harness.startCommand(${'"'}sh${'"'}, "-c", "exit")`,
      "cmd/x.ts": `new Deno.Command(${'"'}kcat${'"'})`,
    },
  },
  {
    sentence: "what ships takes nothing from a copy of the standard library",
    rule: ownStandardLibrary,
    bad: { "cmd/x.ts": `import { join } from "@std/path";` },
    good: { "tests/x_test.ts": `import { join } from "@std/path";` },
  },
  {
    sentence: "a file of cmd declares its flags and calls a function",
    rule: commandsOnlyDeclare,
    bad: { "cmd/x.ts": "for (const line of lines) print(line);" },
    good: { "cmd/x.ts": `const help = "waits for (at most) a minute";` },
  },
  {
    sentence: "every command is in the table of main.ts",
    rule: commandsInTable,
    bad: { "cmd/x.ts": "export const command = 1;" },
    good: { "cmd/shared.ts": "export const flags = {};" },
  },
];

const MAP: SourceFile = {
  path: "lib/README.md",
  text: "bank is no row\n| `base/` | what all share | nothing of ours |\n",
};

for (const { sentence, rule, bad, good } of RULES) {
  Deno.test(`the rule can fail: ${sentence}`, () => {
    const complaints = ([path, text]: [string, string]) => rule([{ path, text }, MAP]);
    const found = Object.entries(bad).filter((sample) => complaints(sample).length === 0);
    assertEquals(found, [], "bad samples that passed");
    assertEquals(Object.entries(good).flatMap(complaints), []);
  });
}

Deno.test("the rule can fail: what a PURE file imports from its own folder is pure, too", () => {
  const files = [
    { path: "lib/queue/metadata/b.ts", text: `/**\n * MACHINE: b.\n */\nimport "./c.ts";` },
    { path: "lib/queue/metadata/c.ts", text: `import { rpc } from "../client/routing.ts";` },
  ];
  assertEquals(pureImports(files), [
    "lib/queue/metadata/c.ts is pure and must not import lib/queue/client/routing.ts",
  ]);
});

Deno.test(`the rule can fail: no function has more than ${MAX_FUNCTION_LINES} lines`, () => {
  const complaints = (lines: number) =>
    Deno.lint.runPlugin(tidy, "lib/x.ts", `const a = () => {${"\n".repeat(lines - 1)}};`).length;
  assertEquals([MAX_FUNCTION_LINES, MAX_FUNCTION_LINES + 1].map(complaints), [0, 1]);
});

function tree(): SourceFile[] {
  const files: SourceFile[] = [];
  const add = (path: string) => {
    if (/\.(png|svg)$/.test(path)) return;
    files.push({ path: relative(ROOT, path), text: Deno.readTextFileSync(path) });
  };
  for (const folder of ["lib", "cmd", "tests", "docs", ".ci"].map((name) => join(ROOT, name))) {
    if (!existsSync(folder)) continue;
    for (const entry of walkSync(folder, { includeDirs: false })) add(entry.path);
  }
  for (const entry of Deno.readDirSync(ROOT)) {
    if (entry.isFile && /\.(ts|md|sh|json)$/.test(entry.name)) add(join(ROOT, entry.name));
  }
  return files;
}

const files = tree();

Deno.test("the rule can fail: each row of the map is needed once", () => {
  const map = files.find(({ path }) => path === "lib/README.md")!;
  const withMap = (text: string) => [...files.filter((file) => file !== map), { ...map, text }];
  for (const folder of Object.keys(LAYERS)) {
    const row = new RegExp(`^\\| \\[?\`${folder}/\`.*\n`, "m");
    assertEquals(onTheMap(withMap(map.text.replace(row, ""))).length, 1, `without ${folder}`);
    assertEquals(onTheMap(withMap(map.text.replace(row, "$&$&"))).length, 1, `${folder} twice`);
  }
});

for (const { sentence, rule } of RULES) {
  Deno.test(`in the tree: ${sentence}`, () => {
    assertEquals(rule(files), []);
  });
}
