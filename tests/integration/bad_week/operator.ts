/** This module holds the operator, who knows one command, `trilog explain`, and has to be told all others. */

import { assert } from "@std/assert";
import { findingLines } from "../../../lib/consensus/diagnosis/format_findings.ts";
import { jsonLines, nowMs, sleep } from "../../../tools/harness/harness.ts";
import { FOLDER, type Site } from "../restic/site.ts";
import { Advice, type Instruction } from "./advice.ts";

export const WITH_TOKEN = { ...FOLDER, TRILOG_TLS_CA: "tls/ca.pem" };
export const AS_USER = {
  ...WITH_TOKEN,
  TRILOG_TOKEN_FILE: "",
  TRILOG_USER: "root",
  TRILOG_PASSWORD_FILE: "root.password",
};

const PATIENCE_MS = 90_000;
/** The time limit for whatever copies the old data: a move, a backup or a restore. */
export const COPY_MS = 1_200_000;
const REPEAT_MS = 3_000;

export class Operator {
  login: Record<string, string> = AS_USER;
  /** What the operator has done during the current event. */
  readonly actions = [];

  constructor(private readonly site: Site, readonly log: (text: string) => void) {}

  /** Returns the findings, or the command's own error in the same form. */
  async explain() {
    const { stdout, stderr } = await this.site.execute(["trilog", "explain", "--json"], this.login);
    const findings = stdout === "" ? [] : jsonLines(stdout);
    this.log(`$ trilog explain\n${findingLines(findings, 100).join("\n")}${stderr}`);
    if (findings.length === 0) {
      const { code, message } = jsonLines(stderr).at(-1);
      return [{ code, level: "trouble", advice: new Advice(`error ${code}`, message) }];
    }
    return findings.map(({ advice, command, ...finding }) => ({
      ...finding,
      advice: new Advice(`explain: ${finding.code}`, advice ?? "", command ? [command] : []),
    }));
  }

  /** Repeats `explain` until it reports one of the codes, about `subject` if that is given. */
  async diagnose(codes: string[], subject?: string): Promise<Advice> {
    const find = (one) => codes.includes(one.code) && (subject ?? one.subject) === one.subject;
    const finding = await this.repeat(
      `explain to report ${codes.join(" or ")}`,
      async () => (await this.explain()).find(find),
    );
    return finding.advice;
  }

  /** Repeats `explain` until it has nothing worse than warnings. */
  async untilSettled(): Promise<void> {
    await this.repeat(
      "the moves to end",
      async () => (await this.explain()).every(({ text }) => !text?.includes("replicas moving")),
      COPY_MS,
    );
    await this.repeat(
      "the cluster to settle",
      async () =>
        (await this.explain()).every(({ code, level }) =>
          code === "healthy" || level === "warning"
        ),
    );
  }

  /** Repeats a command that only reads, until its output matches. */
  watch(command: Instruction, pattern: RegExp, patienceMs = PATIENCE_MS) {
    return this.perform(command, (text) =>
      this.repeat(
        `${text} to print ${pattern}`,
        async () => pattern.test((await this.shell(text)).printed),
        patienceMs,
      ));
  }

  /** Runs a command that may be refused, and returns its output as the next advice. */
  async attempt(command: Instruction) {
    const { success, printed } = await this.perform(command, (text) => this.shell(text));
    const code = success ? null : /\((\w+)\)\s*$/.exec(printed)?.[1] ?? "unknown";
    return { code, printed, advice: new Advice(code ? `error ${code}` : "its output", printed) };
  }

  async run(command: Instruction): Promise<string> {
    const { code, printed } = await this.attempt(command);
    assert(code === null, `${command.text} has failed: ${printed}`);
    return printed;
  }

  async perform<T>(instruction: Instruction, action: (text: string) => T): Promise<Awaited<T>> {
    this.log(`$ ${instruction.text}   # from ${instruction.source}`);
    const startMs = nowMs();
    try {
      return await action(instruction.text);
    } finally {
      this.actions.push({ ...instruction, startMs, endMs: nowMs() });
    }
  }

  /** Unlike `eventually`, this is slow enough not to load the machine, and lets errors through. */
  async repeat(what: string, attempt, patienceMs = PATIENCE_MS) {
    for (const endMs = nowMs() + patienceMs; nowMs() < endMs; await sleep(REPEAT_MS)) {
      const result = await attempt();
      if (result) return result;
    }
    throw new Error(`The operator has waited ${patienceMs / 1_000} s for ${what}`);
  }

  private async shell(text: string) {
    const result = await this.site.execute(["bash", "-o", "pipefail", "-c", text], this.login);
    this.log(result.printed);
    return result;
  }
}
