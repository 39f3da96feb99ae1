/** These tests check that the generated references are current, complete and well linked. */

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
import { dirname, join } from "@std/path";
import { COMMAND_PURPOSES } from "../../cmd/shared/purposes.ts";
import { METRICS } from "../../lib/base/metric_catalog.ts";
import { programHelp } from "../../lib/terminal/help.ts";
import { commandsPage, flagVariables } from "../../tools/reference/commands.ts";
import {
  INTERNAL_VARIABLES,
  READ_VARIABLES,
  SET_VARIABLES,
} from "../../tools/reference/environment.ts";
import { ERROR_SECTIONS } from "../../lib/base/error_descriptions.ts";
import { divided } from "../../tools/reference/division.ts";
import { errorsPage } from "../../tools/reference/errors.ts";
import {
  allCommands,
  canGenerate,
  generate,
  GENERATED_FILES,
  obsoletePages,
  ROOT,
} from "../../tools/reference/files.ts";
import { libraryPage, readExports } from "../../tools/reference/library.ts";
import { limitsPage } from "../../tools/reference/limits.ts";
import { anchorOf, escaped, TASK } from "../../tools/reference/markdown.ts";
import { PYTHON_PAGE, pythonPage, readPythonApi } from "../../tools/reference/python.ts";
import { documentedRows } from "../protocol/access/table/mod.ts";
import { repositoryPath } from "../../tools/harness/repository.ts";

const read = (path: string) => Deno.readTextFileSync(join(ROOT, path));

/** Returns the paths of the files in a folder, from the root of the repository. */
function pathsIn(folder: string, ...exts: string[]): string[] {
  return [...walkSync(join(ROOT, folder), { exts })].map(({ path }) => repositoryPath(path));
}

const sources = [...pathsIn("lib", ".ts"), ...pathsIn("cmd", ".ts")]
  .map((path) => ({ path, text: read(path) }));

for (const path of Object.keys(GENERATED_FILES)) {
  Deno.test(`${path} shows the current declarations`, { ignore: !canGenerate(path) }, async () => {
    const files = await generate(path, { httpPermissions: documentedRows("http") });
    assertEquals(obsoletePages(path, files), [], `Run ${TASK}.`);
    for (const [file, text] of files) {
      const stored = existsSync(join(ROOT, file)) ? read(file).split("\n") : [];
      const current = text.split("\n");
      const at = current.findIndex((line, at) => line !== stored[at]);
      const difference = at < 0 ? "" : ` Line ${at + 1} should be: ${current[at]}`;
      assert(
        at < 0 && stored.length === current.length,
        `${file} is out of date. Run ${TASK}.${difference}`,
      );
    }
  });
}

Deno.test("a divided page keeps its anchors, and its links follow the headings", () => {
  const page = [
    "# API",
    "## Rules",
    "See [`Job`](#job).",
    "## Jobs",
    "### Job",
    "[Rules](#rules), [codes](errors.md) and [`Job.log`](#joblog)",
    "```text\n### a[b](c)\n```",
    "#### Job.log",
  ];
  const files = divided("docs/api.md", page.join("\n\n"));
  assertEquals([...files.keys()], ["docs/api.md", "docs/api/jobs.md"]);
  const [index, jobs] = files.values();
  assertStringIncludes(index, "See [`Job`](api/jobs.md#job).");
  assertStringIncludes(index, '<a id="joblog"></a>[log](api/jobs.md#joblog)');
  assertStringIncludes(jobs, "\n## Job\n\n[Rules](../api.md#rules), [codes](../errors.md) and");
  assertStringIncludes(jobs, "(#joblog)\n\n```text\n### a[b](c)\n```\n\n### Job.log\n");
});

Deno.test("a command without a purpose, or a flag without help, cannot be documented", async () => {
  const [first, ...others] = await allCommands();
  const added = { ...first, name: "new" };
  assertThrows(() => commandsPage([added, first, ...others]), Error, "trilog new: describe it");
  const flags = { maxAge: { type: "duration", help: " " } } as const;
  assertThrows(() => commandsPage([{ ...first, flags }, ...others]), Error, "--max-age");
});

Deno.test("an error code or a limit without a description cannot be documented", () => {
  assertThrows(() => errorsPage(ERROR_SECTIONS.slice(1)), Error, "error code not_leader");
  assertThrows(() => limitsPage(["newBytes"]), Error, TASK);
});

Deno.test("an export without a section or a doc comment cannot be documented", async () => {
  const exports = await readExports();
  const timer = exports.get("Timer")!;
  const withExport = (name: string, declaration: typeof timer) => () =>
    libraryPage(new Map([...exports, [name, declaration]]));
  assertThrows(withExport("Alarm", timer), Error, "the export Alarm");
  const def = { methods: [{ name: "reset", kind: "method" }] };
  assertThrows(withExport("Timer", { ...timer, def }), Error, "Timer.reset");
});

Deno.test("a Python export without a section or a docstring cannot be documented", {
  ignore: !canGenerate(PYTHON_PAGE),
}, async () => {
  const api = await readPythonApi();
  const [first, ...others] = api.exports;
  const withExports = (...exports: typeof others) => () => pythonPage({ ...api, exports });
  const added = { ...first, name: "Alarm" };
  assertThrows(withExports(added, first, ...others), Error, "the export trilog.Alarm");
  const methods = [{ name: "reset", doc: null, signatures: [] }];
  assertThrows(withExports({ ...first, methods }, ...others), Error, `${first.name}.reset`);
});

Deno.test("--help lists each command once, under its purpose", async () => {
  const commands = await allCommands();
  const names = commands.map(({ name }) => name);
  assertEquals(Object.values(COMMAND_PURPOSES).flat().toSorted(), names.toSorted());
  const groups = programHelp("1", commands, COMMAND_PURPOSES).split("\n\n").slice(2, -2)
    .map((group) => group.split("\n"))
    .map(([title, ...rows]) => [title.slice(0, -1), rows.map((row) => row.trim().split(" ")[0])]);
  assertEquals<unknown>(groups, Object.entries(COMMAND_PURPOSES));
});

Deno.test("the reference lists exactly the environment variables of the code", async () => {
  const documented = new Set([
    ...flagVariables(await allCommands()).keys(),
    ...[READ_VARIABLES, ...Object.values(SET_VARIABLES)].flatMap(Object.keys),
  ]);
  const used = sources.flatMap(({ text }) =>
    text.match(/\b(TRILOG_|XDG_|KAFKA_BOOT|KUBERNETES_SERVICE|LOCALAPP|TMP)[A-Z_]+/g) ?? []
  )
    .filter((name) => !INTERNAL_VARIABLES.test(name))
    .map((name) => name.replace(/_$/, "_NAME"));
  const message = `Update tools/reference/environment.ts, and run ${TASK}`;
  assertEquals([...documented.symmetricDifference(new Set(used))], [], message);
});

Deno.test("servers export every declared metric, and build none outside the catalog", () => {
  const others = sources.filter(({ path }) => !/^lib\/base\/metric(s|_catalog)\.ts$/.test(path));
  const undeclared = others.filter(({ text }) => /\btype: "(counter|gauge|histogram)"/.test(text));
  assertEquals(undeclared.map(({ path }) => path), []);
  const exporters = others.filter(({ text }) => text.includes("/metric_catalog.ts"));
  const named = new Set(exporters.flatMap(({ text }) => text.match(/(?<=")trilog_\w+/g) ?? []));
  // The managers append these suffixes to the names of two other metrics.
  const unused = Object.keys(METRICS)
    .filter((name) => !named.has(name.replace(/_(leaderless|underreplicated)$/, "")));
  assertEquals(unused, []);
});

Deno.test("the manual names only metrics that exist", () => {
  // `trilog_outbox` is the default name of a table in an application's database, and the other two
  // are fixtures for pytest.
  const names = [...Object.keys(METRICS), "trilog_outbox", "trilog_run", "trilog_server"];
  const exists = (mention: string) =>
    mention.endsWith("*")
      ? names.some((name) => name.startsWith(mention.slice(0, -1)))
      : names.includes(mention.replace(/_(bucket|sum|count)$/, ""));
  const unknown = ["README.md", ...pathsIn("docs", ".md")].flatMap((path) =>
    (read(path).match(/(?<=`)trilog_\w+\*?(?=[`{])/g) ?? []).filter((mention) => !exists(mention))
      .map((mention) => `${path} names ${mention}`)
  );
  assertEquals(unknown, []);
});

Deno.test("every link to a heading of the reference finds exactly one heading", () => {
  const anchors = new Map(
    pathsIn("docs/reference", ".md").map((path) => [
      path,
      read(path).match(/(?<=^#+ ).*|(?<=<a id=")[^"]+/gm)!.map(anchorOf),
    ]),
  );
  const broken = ["README.md", ...pathsIn("docs", ".md")].flatMap((path) =>
    [...read(path).matchAll(/\]\(([^)#\s]*)#([^)\s]+)\)/g)].filter(([, file, anchor]) => {
      const headings = anchors.get(file === "" ? path : join(dirname(path), file));
      return headings !== undefined && headings.filter((one) => one === anchor).length !== 1;
    }).map(([link]) => `${path}: ${link.slice(2, -1)}`)
  );
  assertEquals(broken, []);
});

Deno.test("the index of the reference links to every generated file", () => {
  const links = read("docs/reference/README.md").match(/(?<=\]\()[^)#]+/g)!
    .map((link) => join("docs/reference", link)).filter((path) => existsSync(join(ROOT, path)));
  assertEquals(Object.keys(GENERATED_FILES).filter((path) => !links.includes(path)), []);
});

Deno.test("plain text stays text in Markdown", () => {
  assertEquals(escaped("a* <b> $X _c_ d_e `f*`"), "a\\* \\<b> \\$X \\_c\\_ d_e `f*`");
});
