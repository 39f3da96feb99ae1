/** This module compiles the TypeScript programs of a manual in a project that has the npm package. */

import { assertEquals } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import type { Harness } from "../../../tools/harness/harness.ts";
import { partsOf } from "../../../tools/harness/manual_page.ts";
import { INSTALL_MS, OPEN_TELEMETRY, startIn } from "../../../tools/harness/npm_project.ts";

const TOOLS = ["typescript@5", "@types/node@26", "zod@4.6.7", "valibot@1.6.0", "arktype@3.0.7"];

/** What the project must install besides trilog's package. */
export const TYPE_CHECK_PACKAGES = [...TOOLS, ...OPEN_TELEMETRY];

interface Manual {
  /** The checkout that has the manual. */
  readonly root: string;
  readonly pages: readonly string[];
}

export async function compile(harness: Harness, project: string, ...words: string[]) {
  const flags = "--strict --exactOptionalPropertyTypes --module nodenext --target es2022 " +
    "--lib es2022 --types node";
  const program = join("node_modules", "typescript", "bin", "tsc");
  const tsc = startIn(harness, project, program, ...flags.split(" "), ...words);
  assertEquals(await tsc.status(INSTALL_MS), 0, tsc.text("stdout"));
}

/** Writes the TypeScript programs of the manual and of the example, and returns their paths. */
function writeManualPrograms(project: string, { root, pages }: Manual): string[] {
  copySync(join(root, "docs", "example"), join(project, "example"));
  copySync(join(root, "docs", "orders"), join(project, "orders"));
  const blocks = pages.flatMap((page) =>
    partsOf(Deno.readTextFileSync(join(root, page))).flatMap((part) => {
      if (part.kind !== "block" || !part.annotations.file?.endsWith(".mts")) return [];
      Deno.mkdirSync(join(project, page), { recursive: true });
      Deno.writeTextFileSync(join(project, page, part.annotations.file), part.text);
      return [join(page, part.annotations.file)];
    })
  );
  return [
    ...blocks,
    "example/web.ts",
    "example/worker.ts",
    "example/tenants.ts",
    "example/unit_tests.ts",
    "orders/worker.ts",
    "orders/services.ts",
  ];
}

/** Compiles the manual's programs together with `others`, and returns the number of files. */
export async function compileManual(
  harness: Harness,
  project: string,
  manual: Manual,
  ...others: string[]
): Promise<number> {
  const files = [...others, ...writeManualPrograms(project, manual)];
  await compile(harness, project, "--skipLibCheck", "--rewriteRelativeImportExtensions", ...files);
  return files.length;
}
