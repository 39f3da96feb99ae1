/**
 * These tests enforce the project's coding rules, such as the allowed imports and the banned
 * globals. Each rule is a function from files to violations. It is first shown to fail on a bad
 * sample and is then applied to the repository.
 */

import { assertEquals } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
import { join } from "@std/path";
import configuration from "../../deno.json" with { type: "json" };
import { BENCHMARKS, type Scripts, SUITES } from "../../tools/tasks/scripts.ts";
import tidy, { MAX_FUNCTION_LINES } from "./lint_plugin.ts";
import {
  importCycles,
  importDirection,
  importsOf,
  isCode,
  isCoveredBy,
  knownFolders,
  LAYER_ORDER,
  LAYERS,
  libFolder,
  libFolders,
  type SourceFile,
  storedLevelImports,
  withoutProse,
} from "./imports.ts";
import { suppressedWithoutReason } from "./discarded_errors.ts";
import { decisionsByText, rewordingsByPattern } from "./message_texts.ts";
import { unprotectedNames } from "./printed_commands.ts";
import { repositoryPath } from "../../tools/harness/repository.ts";

type Rule = (files: readonly SourceFile[]) => string[];

const ROOT = join(import.meta.dirname!, "../..");

/**
 * The folders and files that are PURE or MACHINE even if their opening comment does not state it.
 */
const PURE_PATHS = [
  "lib/consensus/raft/",
  "lib/protocol/batch/",
  "lib/consensus/net/frame.ts",
  "lib/apps/bank/machine.ts",
];
const PURE_IMPORTS = [
  "lib/base/",
  "lib/protocol/batch/",
  "lib/consensus/multiraft/state_machine.ts",
  "lib/consensus/multiraft/snapshots/state_stream.ts",
  "lib/apps/replicated_app/application.ts",
  "lib/apps/replicated_app/command.ts",
  "lib/apps/replicated_app/machine.ts",
  "lib/apps/replicated_app/request_memory.ts",
];

const STORED_IMPORT = `import { A_LEVEL } from "../base/stored_levels.ts";`;

interface Ban {
  readonly what: string;
  readonly pattern: RegExp;
  /** The files to which the ban applies. */
  readonly scope: RegExp;
  /** The files that are exempt from the ban. */
  readonly allowed: RegExp;
}

/**
 * Matches lib, except for the folders that work with real files and processes and never run in the
 * simulator.
 */
const LIBRARY =
  /^lib\/(?!(verify\/chaos|course\/(grade|scenarios)|cli\/(backup|credentials|mirror|shared|tls))\/)/;

const BANS: readonly Ban[] = [
  {
    what: "the clock of the machine (take a Clock)",
    // `new Date(timeMs)` only formats a given time.
    pattern: /\bDate\.now\b|\bnew Date\(\s*\)|(?<!new )\bDate\(|\bperformance\./,
    scope: LIBRARY,
    allowed: /^lib\/base\/time\/system_clock\.ts$/,
  },
  {
    what: "timers of the machine (take a Clock)",
    pattern: /\b(setTimeout|setInterval|setImmediate)\b/,
    scope: LIBRARY,
    allowed: /^lib\/base\/time\/system_clock\.ts$/,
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
      /\/(deno|system)_\w+\.ts$|^lib\/consensus\/net\/(tcp|tls\/tls)\w*\.ts$|^lib\/terminal\/children\.ts$/,
  },
  {
    what: "console (take a Logger or a Terminal)",
    pattern: /\bconsole\./,
    scope: /^(lib|cmd)\/|^main\.ts$/,
    allowed: /^lib\/base\/logging\/system_stderr\.ts$/,
  },
];

/** The modules that keep the differences between operating systems from the rest of the program. */
const PLATFORM_MODULES = /^lib\/base\/platform\//;

function systemQuestions(files: readonly SourceFile[]): string[] {
  const asks = (file: SourceFile) =>
    /\b(Deno\.build\.(os|target)|(process|navigator)\.platform)\b/.test(withoutProse(file.text)) ||
    importsOf(file).includes("lib/base/platform/deno_os.ts");
  return files.filter((file) => isCode(file) && /^(lib\/|cmd\/|main\.ts)/.test(file.path))
    .filter((file) => !PLATFORM_MODULES.test(file.path) && asks(file))
    .map(({ path }) => `${path} asks which system it runs on: move that to lib/base/platform`);
}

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

/**
 * The folders that a pure file in another folder may import. Such imports are also checked for
 * purity.
 */
const CHECKED_WITH_PURE =
  /^lib\/(manager\/metadata|partition\/(?!replica\/)|protocol\/(?!access\/)|coordinator|gateways\/http\/message|monitor\/explain|consensus\/diagnosis|terminal\/(common_flags|width)|apps\/history)/;

/** Reports impure imports of pure files. Imports from a file's own folder must be pure too. */
function pureImports(files: readonly SourceFile[]): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const pure = files.filter((file) =>
    isCode(file) && file.path.startsWith("lib/") &&
    (isMarkedPure(file) || PURE_PATHS.some((place) => file.path.startsWith(place)))
  ).map(({ path }) => path);
  const seen = new Set(pure);
  const violations: string[] = [];
  for (const path of seen) {
    const file = byPath.get(path);
    for (const target of file === undefined ? [] : importsOf(file)) {
      if (PURE_IMPORTS.some((place) => target.startsWith(place))) continue;
      const isChecked = CHECKED_WITH_PURE.test(target);
      if (isChecked || libFolder(target) === libFolder(path)) seen.add(target);
      else violations.push(`${path} is pure and must not import ${target}`);
    }
    if (file !== undefined && BANS.some(({ pattern }) => pattern.test(withoutProse(file.text)))) {
      violations.push(`${path} is pure and must not touch the machine`);
    }
  }
  return violations;
}

// The words are split so that this file does not violate its own rules.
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

/** Checks that the table in lib/README.md has one row for each folder of lib. */
function foldersInReadme(files: readonly SourceFile[]): string[] {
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

/** Checks that every command in cmd is listed in the table of main.ts under its file name. */
function commandsInTable(files: readonly SourceFile[]): string[] {
  const table = files.find(({ path }) => path === "main.ts")?.text ?? "";
  return files.flatMap(({ path, text }) => {
    const [, name] = /^cmd\/([a-z_]+)(?:\/mod)?\.ts$/.exec(path) ?? [];
    if (name === undefined || !/^export const command\b/m.test(text)) return [];
    const line = `${name}: () => import("./${path}")`;
    return table.includes(line) ? [] : [`main.ts lacks ${line}`];
  });
}

/**
 * Checks that files in cmd only declare commands. Loops, classes and `try` blocks belong in lib.
 */
function commandsOnlyDeclare(files: readonly SourceFile[]): string[] {
  const work = /\b(for|while) \(|\btry \{|\bclass \w|\basync function\b/;
  return files.filter(({ path, text }) => path.startsWith("cmd/") && work.test(withoutProse(text)))
    .map(({ path }) => `${path} does more than declare a command: move that to lib`);
}

/** Matches the start of a program by its bare name, except for programs that every Unix has. */
const SPAWNED = /\b(?:Deno\.Command|startCommand)\(\s*"(?!(?:\/bin\/sh|sh|bash|env)")([^"]+)"/g;

/**
 * Reports tests that start an optional program directly. If it is missing, they would fail instead
 * of being skipped.
 */
function foreignPrograms(files: readonly SourceFile[]): string[] {
  const tests =
    /^(tests\/(.*_test|(chaos|e2e|integration|promises|releases)\/.*)|tools\/harness\/.*)\.ts$/;
  return files.filter(({ path }) => tests.test(path)).flatMap(({ path, text }) =>
    [...text.matchAll(SPAWNED)]
      .map(([, name]) => `${path} starts ${name} without findProgram of tools/harness/programs.ts`)
  );
}

/** Reports a `deno task` that names no task of deno.json, or no benchmark or suite. */
function knownTasks(files: readonly SourceFile[]): string[] {
  const named: Readonly<Record<string, Scripts>> = { bench: BENCHMARKS, suite: SUITES };
  return files.filter(({ path }) => !/^tests\/releases\/[0-9a-f]{7,8}\//.test(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(/\bdeno(?:@[\d.]+)?\s+task\s+([a-z][\w:]*)(?: ([a-z][\w-]*))?/g)]
        .filter(([, task, name]) =>
          !(task in configuration.tasks) || name && task in named && !(name in named[task])
        ).map(([command]) => `${path} names an unknown task: ${command}`)
    );
}

/** File contents by path. */
type Samples = Readonly<Record<string, string>>;

const RULES: readonly {
  readonly description: string;
  readonly rule: Rule;
  /** The files that the rule must report, each exactly once. */
  readonly bad: Samples;
  /** Similar files that the rule must accept. */
  readonly good: Samples;
}[] = [
  {
    description: "imports go down the layers only",
    rule: importDirection,
    bad: {
      "lib/base/x.ts": `import { a } from "../consensus/raft/types.ts";`,
      "lib/consensus/storage/x.ts": `import type {\n  A,\n} from "../raft/core.ts";`,
      "lib/client/x.ts": `export * from "../../tests/helper.ts";`,
      "lib/client/y.ts": `import { a } from "../protocol/access/access.ts";`,
      "lib/protocol/x.ts": `import { a } from "./access/access.ts";`,
      "lib/coordinator/x.ts": `import { a } from "../manager/manager.ts";`,
      "lib/manager/x.ts": `import { a } from "../server/compat/manager/a.ts";`,
      "lib/gateways/http/x.ts": `import { a } from "../registrations/a.ts";`,
      "lib/terminal/x.ts": `const a = await import("../../cmd/atm.ts");`,
      "tests/e2e/x_test.ts": `import "../../lib/base/encoding/bytes.ts";`,
      "cmd/x.ts": `import { a } from "../tests/a.ts";`,
      "tools/bench/x.ts": `import { a } from "../../tests/support/a.ts";`,
      "tools/harness/x.ts": `import { a } from "../bench/a.ts";`,
      "cmd/y.ts": `import { a } from "../tools/a.ts";`,
    },
    good: {
      "lib/consensus/storage/x.ts": `import type { Entry } from "../raft/types.ts";`,
      "lib/coordinator/x.ts": `import { a } from "../manager/metadata/state.ts";`,
      "lib/base/x.ts": `// import { a } from "../consensus/raft/types.ts";`,
      "tests/base/x_test.ts": `import { a } from "../../lib/base/encoding/bytes.ts";`,
    },
  },
  {
    description: "only code that reads stored data knows the levels at which no group serves",
    rule: storedLevelImports,
    bad: {
      "lib/broker/x.ts": `${STORED_IMPORT} if (level < A_LEVEL) f(since(A_LEVEL, whole, 0));`,
    },
    good: {
      "lib/broker/x.ts": `${STORED_IMPORT} const field = t.since(A_LEVEL, t.whole, 0);`,
      "lib/broker/migrations/x.ts": `${STORED_IMPORT} if (level < A_LEVEL) f();`,
      "lib/broker/y.ts": `/** MACHINE. */ ${STORED_IMPORT} if (level < A_LEVEL) f();`,
    },
  },
  {
    description: "no file imports itself through others",
    rule: importCycles,
    bad: {
      "lib/base/x.ts": `import { a } from "./x.ts";`,
      "lib/monitor/page/x.js": `import { a } from "./x.js";`,
      "python/p/x.py": "if TYPE_CHECKING:\n    from .x import A",
      "python/p/y.py": "from . import (\n    y,\n)",
      "python/src/trilog/q/z.py": "def f():\n    from trilog.q.z import a",
      "python/p/q/__init__.py": "from ..q import a",
    },
    good: {
      "lib/base/x.ts": `import { a } from "./y.ts";`,
      "lib/base/y.ts": `import { a } from "./z.ts";`,
      "python/p/x.py": "from .y import x\n# from .x import a",
    },
  },
  {
    description: "every folder of lib is assigned to a layer",
    rule: knownFolders,
    bad: { "lib/utilities/x.ts": "" },
    good: { "lib/README.md": "", "lib/base/x.ts": "" },
  },
  {
    description: "clock, randomness, disk and network are injected through constructors",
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
      "lib/base/time/system_clock.ts": "Date.now(); setTimeout(run, 5);",
      "lib/consensus/storage/disks/deno_disk.ts": "Deno.openSync(path);",
      "lib/consensus/raft/a.ts": `const t = new Date(timeMs); // not Date.now()`,
      "lib/consensus/raft/b.ts": `const t = "Deno.exit";`,
      "cmd/a.ts": "Deno.exit(1);",
    },
  },
  {
    description: "only the platform modules ask which system they run on",
    rule: systemQuestions,
    bad: {
      "lib/cli/a.ts": `if (Deno.build.os === "windows") return;`,
      "lib/cli/b.ts": `import { OS } from "../base/platform/deno_os.ts";`,
      "cmd/c.ts": `const isMac = process.platform === "darwin";`,
    },
    good: {
      "lib/base/platform/a.ts": `if (Deno.build.os === "windows") return;`,
      "lib/cli/b.ts": `import { SYSTEM_HAS } from "../base/platform/capabilities.ts";`,
      "tests/a_test.ts": `if (Deno.build.os === "windows") return;`,
    },
  },
  {
    description: "PURE and MACHINE files import base, batch and the state machine's interface only",
    rule: pureImports,
    bad: {
      "lib/manager/metadata/a.ts": `/** PURE. */\nimport { a } from "../../consensus/net/rpc.ts";`,
      "lib/consensus/raft/d.ts": `import { a } from "../storage/disk.ts";`,
      "lib/manager/metadata/e.ts": `// PURE\nconst now = Date.now();`,
    },
    good: {
      "lib/manager/metadata/a.ts":
        `/** PURE. */\nimport { a } from "../../base/encoding/bytes.ts";`,
      "lib/manager/metadata/c.ts": `import { rpc } from "../../client/routing.ts";`,
    },
  },
  {
    description: "no file contains a marker for unfinished work",
    rule: noLeftovers,
    bad: { "lib/base/x.ts": "// TO" + "DO: more" },
    good: { "lib/base/x.ts": "// what is left to do: nothing" },
  },
  {
    description: "no file contains a machine-specific path",
    rule: noMachinePaths,
    bad: { "README.md": "see /wo" + "rk/main" },
    good: { "README.md": "see ../network/ and a/wo" + "rk/b" },
  },
  {
    description: "every folder of lib has one row in lib/README.md",
    rule: foldersInReadme,
    bad: { "lib/apps/bank/x.ts": "" },
    good: { "lib/base/x.ts": "" },
  },
  {
    description: "tests check for optional programs before they start them",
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
    description: "a file of cmd declares its flags and calls a function",
    rule: commandsOnlyDeclare,
    bad: { "cmd/x.ts": "for (const line of lines) print(line);" },
    good: { "cmd/x.ts": `const help = "waits for (at most) a minute";` },
  },
  {
    description: "no decision depends on the text of an error",
    rule: decisionsByText,
    bad: {
      "lib/a.ts": `if (error.message.includes("gone")) retry();`,
      "lib/b.ts": "if (GONE.test(String(thrown))) retry();",
      "lib/c.js": `if (error.message === "Cannot do it") retry();`,
      "python/src/a.py": `if "gone" not in str(error):`,
      "python/src/b.py": `if re.search(r"gone", str(error)):`,
    },
    good: {
      "lib/a.ts": `if (error.subcode === "isolated" && typeof message === "string") retry();`,
    },
  },
  {
    description: "no finished message is reworded",
    rule: rewordingsByPattern,
    bad: {
      "lib/a.ts": `const text = error.message\n  .replace(/group/, "queue");`,
      "lib/b.ts": `const WORDS = [\n  [\n    /remove --tls-ca/,\n    "remove tlsCa",\n  ],\n];`,
      "python/src/a.py": `text = _TERMS.sub(replace, message)`,
      "python/src/b.py": `text = str(error).replace("group", "queue")`,
      "python/src/c.py": `WORDS = ((r"the group", "the queue"),)`,
      "lib/prefix.ts": 'line.replace(/^Cannot add the row: /, "")',
      "lib/suffix.ts": 'line.replace(/ for \\d+ s$/, "")',
    },
    good: {
      "lib/a.ts": `throw inWords(error, { this_group: () => "queue" });`,
    },
  },
  {
    description: "a name in a printed command is protected from the shell and from the flag parser",
    rule: unprotectedNames,
    bad: {
      "lib/a.ts": "advise(`Run trilog group set ${group} --steps`);",
      "lib/b.ts": "command(`job list ${argumentWord(group)} --topic ${topic}`);",
      "lib/c.js": "command(`explain ${topic}`);",
      "python/src/a.py": 'advice = f"Run trilog topic create {self.topic}"',
    },
    good: {
      "lib/a.ts":
        "advise(`group ${group} is paused; run trilog group resume ${argumentWord(group)}`);",
    },
  },
  {
    description: "Python discards no broad class of errors without a reason",
    rule: suppressedWithoutReason,
    bad: {
      "python/src/a.py": "f()\nwith contextlib.suppress(Exception):\n    g()",
      "python/src/b.py": "f()\nwith suppress(OSError, TrilogError):\n    g()",
      "python/src/c.py": "    f()\nexcept:\n    pass",
      "python/src/d.py": "    f()\nexcept BaseException:\n    continue",
    },
    good: {
      "python/src/a.py":
        "# The stream may be closed.\nwith contextlib.suppress(Exception):\n    g()",
      "python/src/b.py": "f()\nwith contextlib.suppress(ValueError):\n    g()",
      "python/src/c.py": "    f()\nexcept Exception:  # It may be closed.\n    pass",
    },
  },
  {
    description: "every task that is mentioned exists",
    rule: knownTasks,
    bad: { "a.md": "deno " + "task bench:tls", "b.md": "deno " + "task suite tls" },
    good: { "a.md": "deno task bench tls, deno task bench --list or deno task suite NAME" },
  },
  {
    description: "every command is in the table of main.ts",
    rule: commandsInTable,
    bad: { "cmd/x.ts": "export const command = 1;" },
    good: { "cmd/shared.ts": "export const flags = {};" },
  },
];

const MAP: SourceFile = {
  path: "lib/README.md",
  text: "bank is no row\n| `base/` | what all share | nothing of ours |\n",
};

for (const { description, rule, bad, good } of RULES) {
  Deno.test(`the rule can fail: ${description}`, () => {
    const violations = ([path, text]: [string, string]) => rule([{ path, text }, MAP]);
    const found = Object.entries(bad).filter((sample) => violations(sample).length === 0);
    assertEquals(found, [], "bad samples that passed");
    assertEquals(Object.entries(good).flatMap(violations), []);
  });
}

Deno.test("the rule can fail: files that a PURE file imports from its own folder must be pure too", () => {
  const files = [
    { path: "lib/manager/metadata/b.ts", text: `/**\n * MACHINE: b.\n */\nimport "./c.ts";` },
    {
      path: "lib/manager/metadata/c.ts",
      text: `import { rpc } from "../../client/connection/routing.ts";`,
    },
  ];
  assertEquals(pureImports(files), [
    "lib/manager/metadata/c.ts is pure and must not import lib/client/connection/routing.ts",
  ]);
});

Deno.test(`the rule can fail: no function has more than ${MAX_FUNCTION_LINES} lines`, () => {
  const violations = (lines: number) =>
    Deno.lint.runPlugin(tidy, "lib/x.ts", `const a = () => {${"\n".repeat(lines - 1)}};`).length;
  assertEquals([MAX_FUNCTION_LINES, MAX_FUNCTION_LINES + 1].map(violations), [0, 1]);
});

Deno.test("the rule can fail: no promise waits without a handler for another one", () => {
  const isReported = (body: string) =>
    Deno.lint.runPlugin(tidy, "lib/x.ts", `async function f() { ${body} }`).length > 0;
  const bad = [
    "const a = g(); await h(); await a;",
    "const a = g(); return [await h(), (await a).b];",
    "const a = b ? g() : null; for await (const c of h()) i(c); await Promise.all([a]);",
    "const all = list.map(g); await h(); await Promise.all(all);",
    "const a = g().then(i); await h(); return a.finally(i);",
  ];
  const good = [
    "const a = g(); await Promise.all([h(), a]); await a;",
    "const a = g().catch(i); await h(); await a;",
    "const a = awaitedLater(g()); await h(); await a;",
    "const a = g(); const b = async () => await h(); await a;",
    "const a = g(); await h(); i(a);",
  ];
  assertEquals([...bad, ...good].filter(isReported), bad);
});

Deno.test("the rule can fail: no test limits a duration on the real clock", () => {
  const isReported = (code: string) =>
    Deno.lint.runPlugin(tidy, import.meta.filename!, code).length > 0;
  const bad = [
    "assert(performance.now() - startMs < limitMs);",
    "assert(a && 100 >= Date.now() - startMs);",
    "const tookMs = nowMs() - startMs; assertLessOrEqual(Math.round(tookMs), 100);",
    "f(() => assert(this.longestMs < 100)); this.longestMs = Math.max(0, nowMs() - startMs);",
  ];
  const good = [
    "assert(nowMs() - startMs >= 100);",
    "assert(beats <= (nowMs() - startMs) / 100);",
    "const tookMs = clock.monotonicMs() - startMs; assert(tookMs < 100);",
    "const tookMs = processorMs() - startMs; assert(tookMs < 100);",
  ];
  assertEquals([...bad, ...good].filter(isReported), bad);
});

Deno.test("the rule can fail: no test returns before its end", () => {
  const isReported = (code: string) =>
    Deno.lint.runPlugin(tidy, import.meta.filename!, code).length > 0;
  const bad = [
    `Deno.test("a", () => { if (b === null) return; c(); });`,
    `processes.test("a", async () => { if (!b) return console.log("not tested"); });`,
    `Deno.test({ name: "a", async fn() { if (!b) return; } });`,
  ];
  const good = [
    `Deno.test("a", () => { b(() => { if (c) return; }); });`,
    `Deno.test("a", () => { for (;;) if (b()) return assert(c); });`,
  ];
  assertEquals([...bad, ...good].filter(isReported), bad);
});

Deno.test("the rule can fail: no handler of a rejection discards its error", () => {
  const isReported = (code: string) => Deno.lint.runPlugin(tidy, "lib/x.ts", code).length > 0;
  const bad = [
    "a.catch(() => {});",
    "a?.b().catch(() => {});",
    "a.catch((_error) => null);",
    "a.catch(() => ({ b: [] }));",
    "a.catch(function () { return new Map(); });",
    "a.then(b, () => false);",
  ];
  const good = [
    `a.catch(ignoreBecause("it is repeated", null));`,
    "a.catch((thrown) => thrown.code);",
    "a.catch(() => failures += 1);",
    "a.then(() => {});",
  ];
  assertEquals([...bad, ...good].filter(isReported), bad);
});

function tree(): SourceFile[] {
  const files: SourceFile[] = [];
  const add = (path: string) => {
    const text = Deno.readTextFileSync(path);
    // The bytes of a binary file, such as a release's stored data, can spell any short word.
    const isBinary = text.includes("\0");
    if (!isBinary && !path.endsWith(".svg")) files.push({ path: repositoryPath(path), text });
  };
  const names = ["lib", "cmd", "tests", "tools", "docs", ".ci", "python/src"];
  for (const folder of names.map((name) => join(ROOT, name))) {
    if (!existsSync(folder)) continue;
    for (const entry of walkSync(folder, { includeDirs: false })) add(entry.path);
  }
  for (const entry of Deno.readDirSync(ROOT)) {
    if (entry.isFile && /\.(ts|md|sh|json)$/.test(entry.name)) add(join(ROOT, entry.name));
  }
  return files;
}

const files = tree();

Deno.test("the rule can fail: each row of lib/README.md is needed exactly once", () => {
  const map = files.find(({ path }) => path === "lib/README.md")!;
  const withMap = (text: string) => [...files.filter((file) => file !== map), { ...map, text }];
  for (const folder of Object.keys(LAYERS)) {
    const row = new RegExp(`^\\| \\[?\`${folder}/\`.*\n`, "m");
    assertEquals(
      foldersInReadme(withMap(map.text.replace(row, ""))).length,
      1,
      `without ${folder}`,
    );
    assertEquals(
      foldersInReadme(withMap(map.text.replace(row, "$&$&"))).length,
      1,
      `${folder} twice`,
    );
  }
});

for (const { description, rule } of RULES) {
  Deno.test(`in the tree: ${description}`, () => {
    assertEquals(rule(files), []);
  });
}

Deno.test("no layer may import from a higher top-level folder", () => {
  const height = (path: string) => LAYER_ORDER.indexOf(path.split("/")[0]);
  const upwards = Object.entries(LAYERS).flatMap(([folder, allowed]) =>
    allowed.filter((target) => height(target) > height(folder))
      .map((target) => `${folder} may import ${target}`)
  );
  assertEquals(upwards, []);
  assertEquals(Object.keys(LAYERS).filter((folder) => height(folder) < 0), []);
});

Deno.test("no folder may import from one that is listed after it", () => {
  const folders = Object.keys(LAYERS);
  const upwards = folders.flatMap((folder, height) =>
    folders.slice(height + 1).filter((later) =>
      LAYERS[folder].some((target) =>
        isCoveredBy(target, `lib/${later}/x.ts`) ||
        libFolder(`lib/${target}`) === later && target.endsWith(".ts")
      )
    ).map((later) => `${folder} may import ${later}`)
  );
  assertEquals(upwards, []);
});

Deno.test("the program itself uses each of the six standard packages", () => {
  const shipped = files.filter(({ path }) => /^(lib|cmd)\/(?!types\/).*\.ts$/.test(path));
  const unused = ["assert", "cli", "fs", "msgpack", "path", "streams"]
    .filter((name) => !shipped.some(({ text }) => text.includes(`from "@std/${name}`)));
  assertEquals(unused, []);
});

Deno.test("every source file opens with a comment", () => {
  const sources = files.filter(({ path }) =>
    /^(lib|cmd|tests|tools)\/(?!.*\/vendor\/).*\.[jt]s$/.test(path)
  );
  const withoutComment = sources.filter(({ text }) => !/^\/[/*]/.test(text));
  assertEquals(withoutComment.map(({ path }) => path), []);
});
