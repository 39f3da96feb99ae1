/**
 * This module installs the SDKs and frameworks in ~/.cache/trilog-sqs, and builds the programs that
 * use them. It only downloads and compiles: no SDK runs outside the network namespace.
 */

import { join } from "@std/path";
import { findProgram, findPython, outputOf } from "../../../tools/harness/programs.ts";
import { CACHE, installOnce } from "../../../tools/harness/installation.ts";

export const SOURCES = import.meta.dirname!;
export const INSTALLED = join(CACHE, "trilog-sqs");

const PYTHON = ["boto3==1.45.8", "celery[sqs]==5.7.0", "pycurl==7.49.1"];
const CLI = ["awscli=2.36.47"];
const NODE = ["@aws-sdk/client-sqs@3.1193.0", "sqs-consumer@15.0.3"];
const GO = ["config@v1.34.2", "service/sqs@v1.55.2"]
  .map((name) => `github.com/aws/aws-sdk-go-v2/${name}`);

/** Installs something. Returns false if this machine lacks a tool, and throws if a step fails. */
export type Installer = () => Promise<boolean>;

/** Runs `step` in the directory `name`, unless it has already succeeded with the same inputs. */
async function once(
  name: string,
  inputs: readonly string[],
  step: (directory: string) => Promise<unknown>,
): Promise<true> {
  await installOnce(join(INSTALLED, name), inputs, step);
  return true;
}

export const installPython: Installer = async () => {
  const python = findPython("venv");
  return python !== null && await once("python", PYTHON, async (directory) => {
    await outputOf([python, "-m", "venv", directory]);
    await outputOf([join(directory, "bin/pip"), "install", "--no-compile", ...PYTHON]);
  });
};

/** Version 2 of the CLI is not on PyPI. */
export const installCli: Installer = async () => {
  const conda = findProgram("micromamba, mamba or conda", ["micromamba", "mamba", "conda"]);
  return conda !== null && await once("cli", CLI, (directory) => {
    const flags = ["--yes", "--override-channels", "--channel", "conda-forge"];
    return outputOf([conda, "create", ...flags, "--prefix", join(directory, "aws"), ...CLI]);
  });
};

export const installNode: Installer = async () => {
  const npm = findProgram("npm");
  if (npm === null) return false;
  await once("node", NODE, (to) => outputOf([npm, "install", "--prefix", to, ...NODE]));
  // Node looks for packages in the directories above the importing file.
  for (const { name } of Deno.readDirSync(join(SOURCES, "node"))) {
    Deno.copyFileSync(join(SOURCES, "node", name), join(INSTALLED, "node", name));
  }
  return true;
};

export const installJava: Installer = async () => {
  const [mvn, javac] = [findProgram("mvn"), findProgram("javac")];
  if (mvn === null || javac === null) return false;
  const [pom, ...files] = ["pom.xml", "Sdk.java", "SpringJobs.java"]
    .map((name) => join(SOURCES, "java", name));
  await once("jars", [Deno.readTextFileSync(pom)], (to) => {
    const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${to}`];
    return outputOf([mvn, "-q", "-B", "-f", pom, ...goal]);
  });
  return await once(
    "classes",
    [pom, ...files].map((path) => Deno.readTextFileSync(path)),
    (to) =>
      outputOf([javac, "-encoding", "UTF-8", "-cp", `${INSTALLED}/jars/*`, "-d", to, ...files]),
  );
};

export const installGo: Installer = async () => {
  const go = findProgram("go", ["go"], ["version"]);
  const source = Deno.readTextFileSync(join(SOURCES, "go/main.go"));
  return go !== null && await once("go", [...GO, source], async (cwd) => {
    Deno.writeTextFileSync(join(cwd, "main.go"), source);
    for (const step of [["mod", "init", "sdk"], ["get", ...GO], ["build", "-o", "sdk"]]) {
      await outputOf([go, ...step], { cwd, env: { CGO_ENABLED: "0" } });
    }
  });
};

/** PHP's libraries come from Debian's packages, which the user must install. */
export function fromDebian(packages: string, ...autoloaders: string[]): Installer {
  const probe = autoloaders.map((path) => `require "${path}/autoload.php";`).join("");
  return () => Promise.resolve(findProgram(`php-cli ${packages}`, ["php"], ["-r", probe]) !== null);
}
