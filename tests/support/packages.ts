/**
 * This module loads the npm packages that only tests use. Every task downloads all packages of
 * deno.json and deno.lock, and an `import` would add them to the latter, so packages.lock holds their
 * hashes. After a change of a version, delete the old one there, and the next test records the new.
 */

// deno-lint-ignore-file no-import-prefix

import { join } from "@std/path";
import { createRequire } from "node:module";

export type { AxeResults } from "npm:axe-core@4.14.1";
export type {
  Admin,
  Kafka,
  KafkaConfig,
  Message,
  Producer,
  ProducerRecord,
} from "npm:kafkajs@2.2.4";
export type { Browser, BrowserContext, Page } from "npm:playwright-core@1.66.0";

const VERSIONS = { "axe-core": "4.14.1", "kafkajs": "2.2.4", "playwright-core": "1.66.0" };
type PackageName = keyof typeof VERSIONS;

const LOCK = join(import.meta.dirname!, "packages.lock");
const require = createRequire(import.meta.url);
const folders = new Map<PackageName, string>();

/** Returns the exports of a package, or of one of its files. */
export function requirePackage(name: PackageName, file = "") {
  return require(join(folders.getOrInsertComputed(name, cachedFolder), file));
}

/** Returns the folder of a package in Deno's cache, after downloading it if necessary. */
function cachedFolder(name: PackageName): string {
  const specifier = `npm:${name}@${VERSIONS[name]}`;
  const { success, stdout, stderr } = new Deno.Command(Deno.execPath(), {
    args: ["info", "--json", "--no-config", "--node-modules-dir=none", `--lock=${LOCK}`, specifier],
    env: { DENO_NO_PACKAGE_JSON: "1" },
  }).outputSync();
  const decoder = new TextDecoder();
  if (!success) throw new Error(`Cannot download ${specifier}: ${decoder.decode(stderr)}`);
  return JSON.parse(decoder.decode(stdout)).npmPackages[specifier.replace("npm:", "")].localPath;
}
