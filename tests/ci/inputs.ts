/**
 * This module finds the inputs of a test. They are all files of the repository, except those that
 * its part lists as unrelated. Such a file counts all the same if the test or one of its helpers
 * imports it, or has its path or its folder in a string.
 */

import { createHash } from "node:crypto";
import { scriptOf } from "../integration/docs/script.ts";
import { importedBy, pathsNamedBy } from "../runner/affected.ts";
import { isPage, moduleOfTest } from "../runner/manual_pages.ts";
import { withoutComments } from "../tidy/imports.ts";
import { type Area, unrelatedTo } from "./parts.ts";

export interface Tree {
  /** A hash of the content and the mode of each file, by its path. */
  readonly hashes: ReadonlyMap<string, string>;
  read(path: string): string;
}

/**
 * These helpers name whole folders in order to list, copy or build them. A test depends on the code
 * of these helpers, but their strings and their imports say nothing about what it uses.
 */
const GENERAL_HELPERS =
  /^tests\/(runner\/|platforms\/wine\/(setup|checks)\.ts|integration\/docs\/(run|script)\.ts|releases\/builds\.ts)|^tools\/(build\/|harness\/(harness|manual_page|npm_project|programs|repository|shared_folders|skipping|workspace\w*)\.ts)/;

/** The pages that `allPages` returns are found here. */
const ALL_PAGES = ["docs", "deploy", "README.md", "CONTRIBUTING.md", "SECURITY.md"];

/** Such a string is one step of a longer path. `parts.ts` lists the tests that search these folders. */
const COMMON_WORDS = ["lib", "tests"];

export function hashOf(content: string | Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}

export class Inputs {
  /** The files at or below each path. */
  private readonly filesAt = new Map<string, string[]>();
  private readonly imports = new Map<string, string[]>();
  private readonly names = new Map<string, string[]>();
  private readonly areaFiles = new Map<Area, Set<string>>();

  constructor(private readonly tree: Tree) {
    for (const path of tree.hashes.keys()) {
      const steps = path.split("/");
      for (let depth = 1; depth <= steps.length; depth += 1) {
        this.filesAt.getOrInsert(steps.slice(0, depth).join("/"), []).push(path);
      }
    }
  }

  of(test: string): string[] {
    const paths = [...this.tree.hashes.keys()];
    const script = isPage(test) ? scriptOf(this.tree.read(test)) : "";
    // Such a page runs commands in the repository.
    if (/\$REPOSITORY(?!"?\/)/.test(script)) return paths;
    const used = this.usedBy(test, script);
    const loaded = this.modulesFrom(moduleOfTest(test), () => true);
    const unrelated = unrelatedTo(test).flatMap((area) => {
      const files = this.areaFiles
        .getOrInsertComputed(area, () => new Set(paths.filter((path) => area.paths.test(path))));
      const isUsed = area.usedByPage?.test(script) ||
        (area.isIndivisible && !files.isDisjointFrom(used));
      return isUsed ? [] : [files];
    });
    return paths.filter((path) =>
      used.has(path) || loaded.has(path) || !unrelated.some((files) => files.has(path))
    );
  }

  hashOf(test: string): string {
    const lines = this.of(test).map((path) => `${this.tree.hashes.get(path)} ${path}`);
    return hashOf([test, ...lines].join("\n"));
  }

  private usedBy(test: string, script: string): Set<string> {
    const modules = this.modulesFrom(test, (path) => !GENERAL_HELPERS.test(path));
    const named = [
      ...[...modules].flatMap((path) => this.namesIn(path)),
      ...script.match(/(?<=\$REPOSITORY"?\/)[\w./-]*\w/g) ?? [],
    ];
    // A test that starts the program from its source may load any command.
    const runsProgram = named.some((path) => path === "main.ts" || path === "cmd");
    return new Set([
      ...modules,
      ...runsProgram ? this.modulesFrom("main.ts", () => true) : [],
      ...named.flatMap((path) => this.filesAt.get(path) ?? []),
    ]);
  }

  private modulesFrom(root: string, follows: (path: string) => boolean): Set<string> {
    const modules = new Set([root]);
    for (const path of modules) {
      const imported = this.imports
        .getOrInsertComputed(path, () => importedBy({ path, text: this.codeOf(path) }));
      for (const target of imported) if (follows(target)) modules.add(target);
    }
    return modules;
  }

  /** The paths in the program's own strings are left out, because they are links in messages. */
  private namesIn(path: string): string[] {
    return this.names.getOrInsertComputed(path, () => {
      if (!/^(tests|tools)\//.test(path)) return [];
      const text = withoutComments(this.codeOf(path));
      return [...pathsNamedBy({ path, text }), ...text.includes("allPages()") ? ALL_PAGES : []]
        .filter((named) => this.filesAt.has(named) && !COMMON_WORDS.includes(named));
    });
  }

  private codeOf(path: string): string {
    return /\.[jt]s$/.test(path) && this.tree.hashes.has(path) ? this.tree.read(path) : "";
  }
}
